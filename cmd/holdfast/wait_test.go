//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/test/harness"
)

// startWithoutQuorum starts a Raft node whose peers never respond, so it accepts connections but
// never becomes active.
func startWithoutQuorum(t *testing.T) *testServer {
	return startServer(t, "HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_DATA_DIR="+t.TempDir(), "HOLDFAST_NODE=n1",
		"HOLDFAST_CLUSTER_SECRET=only-for-this-test", "HOLDFAST_ADVERTISE_NATIVE="+unresponsiveAddr(t),
		fmt.Sprintf("HOLDFAST_PEERS=n1=%s,n2=%s,n3=%s", unresponsiveAddr(t), unresponsiveAddr(t), unresponsiveAddr(t)))
}

// Both outages last longer than the client's, and a starting command's, search for an active node.
func TestWaitOutlastsAnOutage(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	state := harness.StateEnv(t)
	crashed := startServer(t, state)
	h := crashed.holdLock("job")
	queued := crashed.startRun("job", append([]string{"--wait", "10m"}, shellArgs(waitForever)...)...)
	h.awaitWaiter()
	crashed.process.Kill()

	minority := startWithoutQuorum(t)
	bounded := minority.startRun("bounded", "--wait", "10m", "--", "true")
	unbounded := minority.startRun("unbounded", "--", "true")
	try := minority.startRun("try", "--try", "--", "true")
	const wait = cli.ReachTimeout + 500*time.Millisecond
	began := time.Now()
	if o := minority.runCLI("acquire", "job", "--lease=30s", "--wait", wait.String()); o.code != exitFailure || time.Since(began) < wait {
		t.Errorf("acquire --wait %v ended after %v: %+v", wait, time.Since(began), o)
	}
	try.wantExit(exitFailure)

	restarted := startServer(t, state, "HOLDFAST_NATIVE_ADDR="+crashed.nativeAddr)
	minority.process.Kill()
	startServer(t, "HOLDFAST_NATIVE_ADDR="+minority.nativeAddr)
	bounded.wantExit(0)
	unbounded.wantExit(0)

	restarted.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	queued.wantLine("ready")
	restarted.wantHeld("job")
	queued.signal(unix.SIGTERM)
	queued.wantExit(143) // would be 76 if a background cleanup had released its grant
}

func TestHintForTheURLOfAStandby(t *testing.T) {
	t.Parallel()
	nodes := startServers(t, harness.NewCluster(t, 2, harness.SlowFailureDetection))
	harness.Poll(t, "a standby in sync", func() bool {
		return strings.Contains(nodes[0].runCLI("status").stdout, "Healthy: all 2 nodes are in sync.\n\nn1 is active")
	})
	url := "http://" + nodes[1].httpAddr
	waiting := nodes[1].startRun("job", "--addr", url, "--", "true")
	try := runCLI(t.Context(), nil, "acquire", "job", "--lease=30s", "--try", "--addr", url)
	waiting.awaitStderr()
	for _, text := range []string{try.stderr, waiting.stderr.String()} {
		if !strings.Contains(text, adviceForward) || strings.Contains(text, "NATIVE") || strings.Contains(text, nodes[0].nativeAddr) {
			t.Error(text)
		}
	}
	nodes[1].mustRunCLI("acquire", "job", "--lease=30s", "--try", "--addr", url+",http://"+nodes[0].httpAddr)
}
