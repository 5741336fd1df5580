//go:build linux

package compat

import (
	"context"
	"os/exec"
	"strings"
	"testing"
)

// The Python and JavaScript clients report that a released node is too old for holders, values and
// resizing, and get its semaphores without a slot.
func TestScriptClientsReportAnOldNode(t *testing.T) {
	forEachRelease(t, func(t *testing.T, released version) {
		n := newNode(t)
		n.start(released)
		n.awaitOK("/active")
		for _, args := range [][]string{
			currentVersion.pythonCommand("testdata/oldnode.py", n.nativeAddr),
			currentVersion.javascriptCommand("testdata/oldnode.mjs", n.nativeAddr),
		} {
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
			cancel()
			if err != nil || strings.Count(string(out), "is too old") != 3 || !strings.HasSuffix(string(out), "no slot\n") {
				t.Errorf("%v: %v; want three refusals and no slot, got:\n%s", args, err, out)
			}
		}
	})
}
