//go:build !linux

package web

import "net"

// closedByClient always reports false: detecting a half-close needs Linux.
func closedByClient(net.Conn) bool { return false }

// onHangup never calls its callback: detecting a half-close needs Linux.
func onHangup(net.Conn, func()) (stop func()) { return func() {} }
