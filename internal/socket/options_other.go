//go:build !linux

package socket

import (
	"net"
	"time"
)

// SetUserTimeout does nothing on this system.
func SetUserTimeout(net.Conn, time.Duration) error { return nil }

// SetNotSent does nothing on this system.
func SetNotSent(net.Conn, int) error { return nil }
