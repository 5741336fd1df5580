// Package hold has the client's rules: until when a grant counts as held, when it has to be extended
// or reattached, and when an unwanted one is known to be gone.
//
// It is pure. Time is an argument, and the caller serializes the calls and sends the requests.
package hold

// Instant is a time in nanoseconds on a monotonic clock; 0 means unset.
type Instant interface{ ~int64 }
