package harness

import (
	"fmt"
	"syscall"
	"testing"
)

// ReserveAddr returns an address whose port the kernel gives to nobody else until the test ends.
// It refuses connections, except while a server that was given the address listens on it.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	// The socket is bound and never listens. SO_REUSEADDR lets a listener bind beside it.
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", name.(*syscall.SockaddrInet4).Port)
}
