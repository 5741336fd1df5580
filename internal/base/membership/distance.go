package membership

import "time"

// AtDistance extends a time limit that suits a local network to nodes with the given round trip. Ten of
// them cover a connection with TLS, a few requests on it, and a lost packet.
func AtDistance(limit, roundTrip time.Duration) time.Duration { return limit + 10*roundTrip }

// maxRoundTripSeconds is the longest failure-detection timeout, beyond which no link lasts.
const maxRoundTripSeconds = 60

// LongestRoundTrip returns View.RoundTrip as a duration, or 0 for a nil view.
func (v *View) LongestRoundTrip() time.Duration {
	if v == nil {
		return 0
	}
	return time.Duration(min(max(v.RoundTrip, 0), maxRoundTripSeconds) * float64(time.Second))
}
