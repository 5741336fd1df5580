//go:build linux

package compat

import (
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The Python and JavaScript clients report that a node older than 0.2.0 is too old for holders,
// values and resizing, and get its semaphores without a slot.
func TestScriptClientsReportAnOldNode(t *testing.T) {
	harness.Need(t, "python3", "node")
	isOld := func(v version) bool { return !v.hasClusterVersion() }
	forReleases(t, lastInGate(releasesWhere(isOld)), func(t *testing.T, released version) {
		n := newNode(t)
		n.start(released)
		n.awaitOK("/active")
		for _, args := range [][]string{
			currentVersion.pythonCommand("testdata/oldnode.py", n.nativeAddr),
			currentVersion.javascriptCommand("testdata/oldnode.mjs", n.nativeAddr),
		} {
			p := harness.Start(t, clientCommand(args))
			if code, out := p.Wait(), p.Log.Text(); code != 0 || strings.Count(out, "is too old") != 3 || !strings.HasSuffix(out, "no slot\n") {
				t.Errorf("%v exited with %d; want 0, three refusals and no slot", args, code)
			}
		}
	})
}
