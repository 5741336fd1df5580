package main

import (
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The nodes restart without their data while a job waits, and n3 is late. The commands know only a
// standby, which forwards.
func TestWaitOutlastsALateNode(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	const token, late = "a-token-for-tests", "n3 is not connected"
	c := harness.NewCluster(t, 3, "HOLDFAST_AUTH_TOKEN="+token, "HOLDFAST_NATIVE_STANDBY=forward",
		"HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=1000", "HOLDFAST_MAX_WAITERS_PER_KEY=2")
	nodes := startServers(t, c)
	auth := "--auth-token-file=" + writeSecret(t, token)
	start := func(command string) *cliProcess { return nodes[1].startCLI("", strings.Fields(auth+" "+command)...) }
	const pool = " gpu --slots 4 --weight 3 "
	start("acquire" + pool + "--lease 10m").wantExit(0)
	job := start("run" + pool + "-- true")
	job.awaitWarning(`waiting for "gpu"`)
	for _, n := range nodes {
		n.process.Kill()
	}
	harness.AwaitReady(t, []*harness.Server{c.StartNode(t, c.Nodes[0]), c.StartNode(t, c.Nodes[1])})
	job.awaitWarning(`waiting for "gpu": .*` + late)

	leader := start("acquire leader --value v --wait 10m")
	leader.awaitWarning(`waiting for "leader": .*` + late)
	failing := map[*cliProcess]int{
		start("acquire name --value v -q --wait 2s"): exitNotAcquired,
		start("run" + pool + "-q --try -- true"):     exitFailure,
	}
	proxy, want := startRedisProxy(t, nodes[1], auth)
	want("SET k v NX PX 60000", "-UNAVAILABLE")
	proxy.awaitWarning(late)
	for p, code := range failing {
		if o := p.wantExit(code); !strings.HasSuffix(o.stderr, late+"\n") {
			t.Errorf("%+v", o)
		}
	}

	c.StartNode(t, c.Nodes[2])
	job.wantExit(0)
	if o := leader.wantExit(0); strings.Count(o.stderr, late) != 1 {
		t.Errorf("the refusal is repeated: %+v", o)
	}
	want("SET k v NX PX 60000", "+OK")
}
