//go:build unix && !linux

package child

import "syscall"

// CheckTracking returns an error if the descendants of a command cannot be found reliably.
func CheckTracking() error { return checkPolling() }

func bestTracking() tracking { return polling }

// hasHandler reports true, which stands for unknown.
func hasHandler(int, syscall.Signal) bool { return true }
