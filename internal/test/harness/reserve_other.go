//go:build !linux

package harness

import (
	"net"
	"testing"
)

// ReserveAddr returns an address that is free now. Only Linux can keep the port for the test:
// elsewhere, two sockets on one port behave differently.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
