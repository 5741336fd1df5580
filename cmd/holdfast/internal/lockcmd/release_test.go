package lockcmd

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
)

// Release and extend give up after cli.ReachTimeout. At the client's default interval between dials,
// they would miss a node that is back before then.
func TestReleaseAndExtendKeepDialling(t *testing.T) {
	node, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var dials atomic.Int64
	go func() { // outside the bubble, whose clock a pending Accept would stop
		for {
			conn, err := node.Accept()
			if err != nil {
				return
			}
			dials.Add(1)
			conn.Close()
		}
	}()

	synctest.Test(t, func(t *testing.T) {
		a := cli.NewApp("test", []string{"HOLDFAST_ADDRS=" + node.Addr().String()}, io.Discard, io.Discard)
		if withGrant(t.Context(), a, []string{"job", "8"}, "", 0, func(*client.Client, uint64) error { return nil }) == nil {
			t.Error("a node was reached")
		}
	})
	const want = int64(cli.ReachTimeout/cli.RetryPause) * 3 / 4 // allows for the jitter
	if got := dials.Load(); got < want {
		t.Errorf("%d dials within %v, want at least %d", got, cli.ReachTimeout, want)
	}
}
