//go:build linux

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// The journal (snapshot and later events), the token mark and the tokens file of the release open whole.
func TestStoredData(t *testing.T) { eachRelease(t, testStoredData) }

func testStoredData(t *testing.T, released version) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			tokens := filepath.Join(t.TempDir(), "tokens")
			n := newNode(t, "HOLDFAST_JOURNAL=always", "HOLDFAST_TOKENS_FILE="+tokens)
			n.auth = run(t, ".", released.cli(), "token", "ops", "--scope", "operate", "--file", tokens)
			limited := run(t, ".", released.cli(), "token", "ci", "--scope", "lock", "--prefix", "build/", "--file", tokens)
			want := table{}
			for _, prefix := range []string{"snapshot/", "events/"} {
				n.start(released)
				n.await("/active")
				n.populate(want, prefix)
				n.stop(sig)
			}

			n.start(current)
			n.await("/active")
			n.expect(want)
			n.drain(want, "snapshot/exclusive")
			n.drain(want, "events/exclusive")
			n.auth = limited
			n.post(http.StatusOK, "/v1/acquire?key=build/1")
			n.post(http.StatusForbidden, "/v1/acquire?key=deploy/1")
		})
	}
}

// The Raft logs of a release open whole, and again after this version has added to them.
func TestStoredRaftLog(t *testing.T) {
	t.Parallel()
	for _, released := range releases {
		if released.hasRaft() {
			parallel(t, released.name, func(t *testing.T) { testStoredRaftLog(t, released) })
		}
	}
}

func testStoredRaftLog(t *testing.T, released version) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		parallel(t, sig.String(), func(t *testing.T) {
			nodes, want := startCluster(t, released, raftMode), table{}
			for i, next := range []version{released, current, current} {
				nodes[0].populate(want, fmt.Sprintf("run%d/", i))
				for _, n := range slices.Backward(nodes) { // the leader last, so that it has nobody to hand over to
					n.stop(sig)
				}
				for _, n := range nodes {
					n.start(next)
				}
				awaitSync(nodes)
				nodes[0].expect(want)
			}
			nodes[0].drain(want, "run0/exclusive")
			nodes[0].drain(want, "run1/exclusive")
		})
	}
}

// Upgrading the active first makes old standbys follow a new active; upgrading it last does the reverse.
func TestRollingUpgrade(t *testing.T) { eachRelease(t, testRollingUpgrade) }

func testRollingUpgrade(t *testing.T, released version) {
	modes := map[string]string{"async": "HOLDFAST_REPLICATION=async", "ack": ackMode}
	if released.hasRaft() {
		modes["raft"] = raftMode
	}
	for mode, setting := range modes {
		for name, order := range map[string][]int{"active first": {0, 1, 2}, "active last": {2, 1, 0}} {
			parallel(t, mode+"/"+name, func(t *testing.T) {
				// In priority mode the nodes keep no journal, so state survives only through the peer protocol.
				nodes := startCluster(t, released, setting)
				want := table{}
				nodes[0].populate(want, "before/")
				for _, i := range order {
					nodes[i].stop(syscall.SIGTERM)
					active := nodes[0]
					if i == 0 {
						active = awaitActive(t, nodes[1:])
					}
					active.expect(want)
					active.populate(want, fmt.Sprintf("down%d/", i))
					nodes[i].start(current)
					awaitSync(nodes)
					nodes[0].expect(want)
					nodes[0].populate(want, fmt.Sprintf("up%d/", i))
				}
				nodes[0].drain(want, "before/exclusive")
				run(t, ".", released.cli(), "run", "--addr", nodes[2].native, "old-client", "--", "true")
			})
		}
	}
}

const (
	ackMode  = "HOLDFAST_REPLICATION=ack"
	raftMode = "HOLDFAST_CLUSTER_MODE=raft"
)

// newCluster configures three nodes without starting them.
func newCluster(t *testing.T, env ...string) (nodes []*node) {
	var peers []string
	for _, name := range []string{"n1", "n2", "n3"} {
		n := newNode(t, append([]string{"HOLDFAST_NODE=" + name, "HOLDFAST_TAKEBACK_DELAY=100ms"}, env...)...)
		nodes, peers = append(nodes, n), append(peers, name+"=http://"+n.http)
	}
	for _, n := range nodes {
		n.env = append(n.env, "HOLDFAST_PEERS="+strings.Join(peers, ","))
	}
	return nodes
}

// startCluster starts three nodes and waits until the first is active.
func startCluster(t *testing.T, v version, setting string) []*node {
	nodes := newCluster(t, setting, "HOLDFAST_CLUSTER_SECRET=a-secret-for-tests", "HOLDFAST_SUSPICION=5s")
	for _, n := range nodes {
		n.start(v)
	}
	awaitSync(nodes)
	return nodes
}

func awaitSync(nodes []*node) {
	nodes[0].await("/active")
	for _, n := range nodes[1:] {
		n.await("/standby")
	}
}

func awaitActive(t *testing.T, nodes []*node) *node {
	nodes[0].await("/v1/lock?key=any") // redirects to the active once there is one
	for _, n := range nodes {
		if n.request("GET", "/active", nil) == http.StatusOK {
			return n
		}
	}
	t.Fatal("no node is active")
	return nil
}
