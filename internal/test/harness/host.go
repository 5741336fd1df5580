package harness

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
)

const (
	// claimPort is the port on which a test listens to claim a loopback address.
	claimPort = "7618"

	// hostCount is the number of addresses in 127.255.0.0/16, which the tests of the Python and
	// JavaScript clients do not use.
	hostCount = 256 * 254
)

var hostsTried atomic.Uint32

// ReserveHost returns a loopback IP address that no other test, in any process, gets until this one
// ends, so that servers can use fixed ports on it. It needs Linux, which routes all of 127.0.0.0/8.
func ReserveHost(t testing.TB) string {
	t.Helper()
	NeedLinux(t, "a second loopback address")
	for range hostCount {
		// Starting at the PID only makes collisions rare; the listener excludes them.
		n := (uint32(os.Getpid())*254 + hostsTried.Add(1)) % hostCount
		host := fmt.Sprintf("127.255.%d.%d", n/254, 1+n%254)
		claim, err := net.Listen("tcp", net.JoinHostPort(host, claimPort))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			t.Fatalf("reserve a loopback address: %v", err)
		}
		t.Cleanup(func() { claim.Close() })
		return host
	}
	t.Fatalf("port %s is in use on every loopback address", claimPort)
	return ""
}
