// Package shortening lets the Redis proxy shorten a lease by its fencing token, without adding to the API
// of package client. Redis requires that, but the holder does not learn of it.
package shortening

import "context"

type allowedKey struct{}

// Allow returns a context with which Client.Extend replaces the lease, even by a shorter one.
func Allow(ctx context.Context) context.Context { return context.WithValue(ctx, allowedKey{}, true) }

// IsAllowed reports whether ctx comes from Allow.
func IsAllowed(ctx context.Context) bool { return ctx.Value(allowedKey{}) != nil }
