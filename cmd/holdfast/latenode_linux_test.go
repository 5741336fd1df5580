package main

import (
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// All nodes restart while a job waits, and the others wait for n3, which is late. The commands know
// only a standby, which forwards.
func TestWaitOutlastsALateNode(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const token = "a-token-for-tests"
	c := harness.NewCluster(t, 3, "HOLDFAST_AUTH_TOKEN="+token, "HOLDFAST_NATIVE_STANDBY=forward",
		"HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=1000")
	nodes := startServers(t, c)
	auth := "--auth-token-file=" + writeSecret(t, token)
	start := func(command string) *cliProcess { return nodes[1].startCLI("", strings.Fields(auth+" "+command)...) }
	const pool = " gpu --slots 4 --weight 3 "
	holder := strings.TrimSpace(start("acquire" + pool + "--lease 10m").wantExit(0).stdout)
	job := start("run" + pool + "-- true")
	job.awaitWarning(`waiting for "gpu"`)
	for _, n := range nodes {
		n.process.Kill()
	}
	first := c.StartNode(t, c.Nodes[0])
	c.StartNode(t, c.Nodes[1])
	leader := start("acquire leader --lease=30s --value v --wait 10m")
	first.Log.Next(t, "the wait for n3", func(l harness.Line) bool { return strings.Contains(l.Text, "waiting for peers") })
	start("run free -q --try -- true").wantExit(exitFailure)

	c.StartNode(t, c.Nodes[2])
	leader.wantExit(0)
	start("release gpu " + holder).wantExit(0)
	job.wantExit(0)
}
