//go:build !linux

package harness

import (
	"net"
	"runtime"
	"testing"
)

// ReserveAddr returns an address that refuses connections until a server listens on it. An accepted
// connection keeps the kernel from choosing its port until the test ends. On Windows, where Go's
// listeners do not set SO_REUSEADDR, the port is only free now.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if runtime.GOOS != "windows" {
		DialRaw(t, l.Addr().String())
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { accepted.Close() })
	}
	return l.Addr().String()
}
