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

// claimPort is the port on which a test listens to claim a loopback address.
const claimPort = "7618"

var hostsTried atomic.Uint32

// ReserveHost returns a loopback IP address that no other test, in any process, gets until this one
// ends, so that servers can use fixed ports on it. It needs Linux, which routes all of 127.0.0.0/8.
func ReserveHost(t testing.TB) string {
	t.Helper()
	for {
		// Starting at the PID only makes collisions rare; the listener excludes them.
		n := uint32(os.Getpid())<<8 + hostsTried.Add(1)
		host := fmt.Sprintf("127.%d.%d.%d", 1+n/254/256%254, n/254%256, 1+n%254)
		claim, err := net.Listen("tcp", net.JoinHostPort(host, claimPort))
		if errors.Is(err, syscall.EADDRINUSE) && hostsTried.Load() < 1<<20 {
			continue
		}
		if err != nil {
			t.Fatalf("reserve a loopback address: %v", err)
		}
		t.Cleanup(func() { claim.Close() })
		return host
	}
}
