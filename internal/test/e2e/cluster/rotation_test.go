//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

const oldSecret, newSecret = "the-old-secret", "a-fresh-secret"

// rotationCluster is a running cluster whose nodes read their secrets from files.
type rotationCluster struct {
	*testCluster
	secretsDir string
	active     *node
}

func startRotationCluster(t *testing.T, mode string) *rotationCluster {
	r := &rotationCluster{testCluster: newCluster(t, 3, mode, noFailback, "HOLDFAST_SUSPICION=2s"), secretsDir: t.TempDir()}
	r.assignDataDirs()
	for _, n := range r.nodes {
		n.setEnv("HOLDFAST_CLUSTER_SECRET", "")
		n.setEnv("HOLDFAST_CLUSTER_SECRET_FILE", r.writeSecrets(n, oldSecret))
	}
	r.active = r.startStoppedNodes()
	return r
}

func (r *rotationCluster) writeSecrets(n *node, secrets string) (file string) {
	file = filepath.Join(r.secretsDir, n.name)
	if err := os.WriteFile(file, []byte(secrets), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return file
}

// rotateSecret takes the nodes through the documented steps of a secret rotation.
func (r *rotationCluster) rotateSecret(nodes ...*node) {
	for _, secrets := range []string{oldSecret + "," + newSecret, newSecret + "," + oldSecret, newSecret} {
		for _, n := range nodes {
			r.writeSecrets(n, secrets)
			mark := n.proc.Log.Mark()
			n.proc.Signal(syscall.SIGHUP)
			n.proc.Log.AwaitLine(r.t, "the reload", mark, func(l harness.Line) bool { return l.Field("event") == "reload" })
		}
	}
}

// expectSameEpoch returns a function that fails if there was a failover or an election since this call.
func (r *rotationCluster) expectSameEpoch() func() {
	before := r.active.state()
	return func() {
		r.t.Helper()
		if after := r.active.state(); after.Role != "active" || after.Epoch != before.Epoch {
			r.t.Errorf("the active node went from %+v to %+v", before, after)
		}
		for _, n := range r.nodesExcept(r.active) {
			if n.returnsOK("/active") {
				r.t.Errorf("%s is active too", n.name)
			}
		}
	}
}

func (n *node) awaitEvent(event string, peer *node) {
	n.t.Helper()
	n.proc.Log.AwaitLine(n.t, event, 0, func(l harness.Line) bool { return l.Field("event") == event && l.Field("peer") == peer.name })
}

func TestRotation(t *testing.T) {
	t.Parallel()
	const async, ack = "HOLDFAST_REPLICATION=async", "HOLDFAST_REPLICATION=ack"
	for _, tt := range []struct {
		name, mode string
		test       func(*testing.T, *rotationCluster)
	}{
		{"complete/async", async, testCompleteRotation},
		{"complete/ack", ack, testCompleteRotation},
		{"complete/raft", raftMode, testCompleteRotation},
		{"forgotten standby/priority", async, testForgottenStandby},
		{"forgotten standby/raft", raftMode, testForgottenStandby},
		{"forgotten active/priority", async, testForgottenActive},
		{"forgotten active/raft", raftMode, testForgottenLeader},
		{"forgotten majority/priority", async, testForgottenMajority},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.test(t, startRotationCluster(t, tt.mode))
		})
	}
}

func testCompleteRotation(t *testing.T, r *rotationCluster) {
	defer r.expectSameEpoch()()
	l := startLoad(t, r.testCluster, time.Minute)
	marks := map[*node]int{}
	for _, n := range r.nodes {
		marks[n] = n.proc.Log.Mark()
	}
	r.rotateSecret(r.nodes...)
	time.Sleep(5 * time.Second) // a link that is not replaced is reported after 4.25 s
	l.finishAndCheck()
	for _, n := range r.nodes {
		for _, peer := range r.nodesExcept(n) {
			n.proc.Log.AwaitLine(t, "a new link", marks[n], func(l harness.Line) bool { return l.Field("event") == "link-up" && l.Field("peer") == peer.name })
		}
		for _, bad := range n.proc.Log.LinesSince(marks[n], func(l harness.Line) bool {
			return isRoleChange(l) || l.Field("event") == "peer down" || l.Field("event") == "responding without a standby" || l.Field("event") == "retired secret" || strings.Contains(l.Field("event"), "refused")
		}) {
			t.Errorf("%s logged %s", n.name, bad.Text)
		}
	}
}

func testForgottenStandby(_ *testing.T, r *rotationCluster) {
	defer r.expectSameEpoch()()
	forgotten := r.nodesExcept(r.active)[0]
	r.rotateSecret(r.nodesExcept(forgotten)...)
	for _, n := range r.nodesExcept(forgotten) {
		n.awaitEvent("retired secret", forgotten)
		n.awaitEvent("peer down", forgotten)
		forgotten.awaitEvent("peer down", n)
	}
	r.active.runCLI(true, "cluster secret", "status")
	r.rotateSecret(forgotten)
	r.awaitLeader(r.nodes...)
}

func testForgottenLeader(_ *testing.T, r *rotationCluster) {
	rest := r.nodesExcept(r.active)
	r.rotateSecret(rest...)
	rest[0].awaitEvent("retired secret", r.active)
	r.awaitLeader(rest...).runCLI(true, "cluster secret", "status")
}

func testForgottenActive(_ *testing.T, r *rotationCluster) {
	check, rest := r.expectSameEpoch(), r.nodesExcept(r.active)
	r.rotateSecret(rest...)
	for _, n := range rest {
		n.awaitEvent("retired secret", r.active)
	}
	time.Sleep(3 * time.Second) // long enough for a failover
	check()
	r.active.runCLI(true, r.active.name+" uses a cluster secret that is retired on "+rest[0].name+" and "+rest[1].name, "status")

	r.active.runCLI(true, "", "handoff", "--yes", rest[0].name)
	for _, n := range rest {
		n.awaitEvent("peer down", r.active)
	}
	r.awaitLeader(rest...)
	if r.active.returnsOK("/active") {
		r.t.Errorf("%s is active again", r.active.name)
	}
}

func testForgottenMajority(t *testing.T, r *rotationCluster) {
	defer r.expectSameEpoch()()
	rest := r.nodesExcept(r.active)
	r.rotateSecret(r.active)
	for _, n := range rest {
		r.active.awaitEvent("retired secret", n)
	}
	time.Sleep(3 * time.Second) // long enough for a failover
	r.active.runCLI(true, rest[0].name+" uses a cluster secret that is retired on "+r.active.name, "status")
	r.rotateSecret(rest...)
	harness.Poll(t, "the report to end", func() bool {
		_, body, err := r.active.get("/v1/cluster")
		return err == nil && !strings.Contains(body, "retired_secret")
	})
}
