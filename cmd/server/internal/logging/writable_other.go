//go:build !linux

package logging

import "time"

// writable would say whether a write to the descriptor would not block.
func writable(uintptr, time.Duration) bool { return true }
