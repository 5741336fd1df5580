//go:build linux

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The holder in a message and release --owner need nothing new from a server. The CLI knows
// only a standby, which forwards.
func TestHoldsByHandOnReleasedNodes(t *testing.T) {
	withPrevious(t, func(t *testing.T, released version) {
		nodes := startCluster(t, released, ackMode, "HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward")
		start := func(command string) *harness.Process {
			cmd := exec.Command(currentVersion.cliPath(), strings.Fields(command)...)
			cmd.Env = []string{"PATH=/usr/bin:/bin", "HOLDFAST_ADDRS=" + nodes[2].nativeAddr, "HOLDFAST_HTTP_ADDRS=" + nodes[2].httpAddr}
			return harness.Start(t, cmd)
		}
		expect := func(p *harness.Process, code int, text string) {
			t.Helper()
			if got := p.Wait(); got != code || !strings.Contains(p.Log.Text(), text) {
				t.Fatalf("%q: exit code %d, want %d and %q in:\n%s", p.Cmd.Args, got, code, text, p.Log.Text())
			}
		}
		awaitWaiters := func(key string, want int) {
			t.Helper()
			harness.Poll(t, "the queue of "+key, func() bool { return nodes[0].inspectKey(key).WaitersTotal == want })
		}
		expect(start("acquire dev/2 --owner on-call --value repair --lease 10m"), 0, "")
		job := start("run dev/2 --lease 10m -- printenv HOLDFAST_KEY")
		awaitWaiters("dev/2", 1)
		harness.Poll(t, "the holder's value in the message", func() bool { return strings.Contains(job.Log.Text(), `with the value "repair"`) })
		expect(start("run dev/2 --wait 50ms -- true"), 75, "was not granted within")
		expect(start("release dev/2 --owner on-call"), 0, "")
		expect(job, 0, "\ndev/2")
		expect(start("acquire dev/2 --lease=30s --try"), 0, "")
	})
}
