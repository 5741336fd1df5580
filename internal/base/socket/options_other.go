//go:build !linux

package socket

import (
	"net"
	"time"
)

// SetUserTimeout does nothing on this system.
func SetUserTimeout(net.Conn, time.Duration) error { return nil }

// SetNotSentLowat does nothing on this system.
func SetNotSentLowat(net.Conn, int) error { return nil }
