package web

import (
	"time"

	"holdfast/internal/base/membership"
)

// roundTrip returns the round trip to the most distant peer. It is 0 on a local network.
func (c *Config) roundTrip() time.Duration {
	if c.RoundTrip == nil {
		return 0
	}
	return c.RoundTrip().Truncate(time.Millisecond)
}

// atDistance extends the time limit of something that waits for a peer.
func (c *Config) atDistance(limit time.Duration) time.Duration {
	return membership.AtDistance(limit, c.roundTrip())
}
