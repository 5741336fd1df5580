//go:build linux

package cluster

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The active node loses power with a grant in its journal that no standby has, and so no client either.
func TestCrashRaisesNoAlarmOfTwoHolders(t *testing.T) {
	t.Parallel()
	w := newNetnsCluster(t, 2, fastFailback)
	w.assignDataDirs()
	w.start()
	n1, n2 := w.nodes[0], w.nodes[1]
	acquire := func(key string) wire.Request {
		return wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 600_000, Flags: wire.FlagTry}
	}
	c := n1.mustDial()
	n1.expectStatus(c, acquire("warm-up"), wire.StatusGranted)
	w.dropIncoming(1, 0)
	if _, err := c.Send(acquire("never-answered")); err != nil {
		t.Fatal(err)
	}
	harness.Poll(t, "the grant in the journal", func() bool {
		journal, _ := os.ReadFile(n1.dataDir() + "/journal")
		return bytes.Contains(journal, []byte("never-answered"))
	})
	n1.kill()
	n2.awaitRole("active")
	n2.expectStatus(n2.mustDial(), acquire("never-answered"), wire.StatusGranted)
	w.heal()
	n1.start()
	n2.awaitLog("state transfer completed")
	if metrics := n2.awaitBody("/metrics", "holdfast_superseded_total"); !strings.Contains(metrics, "\nholdfast_superseded_total 0\n") {
		t.Error("a grant counts as superseded")
	}
}
