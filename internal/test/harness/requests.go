package harness

import (
	"time"

	"holdfast/wire"
)

// Acquire returns a request that waits for key without a limit.
func Acquire(key string, lease time.Duration) wire.Request {
	return wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: uint32(lease.Milliseconds())}
}

// Try returns an acquire that does not wait.
func Try(key string, lease time.Duration) wire.Request {
	r := Acquire(key, lease)
	r.Flags = wire.FlagTry
	return r
}

// Release returns a release request.
func Release(key string, token uint64) wire.Request {
	return wire.Request{Op: wire.OpRelease, Key: []byte(key), Token: token}
}

// Extend returns a request for a new lease.
func Extend(key string, token uint64, lease time.Duration) wire.Request {
	return wire.Request{Op: wire.OpExtend, Key: []byte(key), Token: token, LeaseMS: uint32(lease.Milliseconds())}
}
