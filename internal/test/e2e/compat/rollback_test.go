//go:build linux

package compat

import (
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// heldVersion returns the setting that keeps a rollback possible. The previous release accepts it too.
func heldVersion() string { return fmt.Sprint(versionSetting, "=", previous.clusterVersion) }

// startHeldCluster is startCluster for this release at the previous one's cluster version.
func startHeldCluster(t *testing.T, setting string, extraEnv ...string) []*node {
	held := currentVersion
	held.clusterVersion = previous.clusterVersion
	return startCluster(t, held, setting, append(extraEnv, heldVersion())...)
}

// A single node's journal and a cluster under load survive a rollback to the previous release.
func TestRollback(t *testing.T) {
	withPrevious(t, func(t *testing.T, released version) {
		single, stored := newNode(t, journalAlways, heldVersion()), expectedLocks{}
		for i, v := range []version{currentVersion, released, currentVersion} {
			single.start(v)
			single.awaitOK("/active")
			single.expectLocks(stored)
			single.populateLocks(stored, fmt.Sprint("run", i, "/"))
			single.stop(syscall.SIGKILL)
		}
		for _, mode := range []string{ackMode, raftMode} {
			runParallel(t, mode, func(t *testing.T) {
				nodes, want := startHeldCluster(t, mode), expectedLocks{}
				nodes[0].populateLocks(want, "before/")
				nodes[0].populateCrowd(want)
				defer startLoad(t, nodes)()
				for _, n := range slices.Backward(nodes) {
					n.stop(syscall.SIGTERM)
					n.start(released)
					awaitSync(nodes)
				}
				nodes[0].expectLocks(want)
			})
		}
	})
}

// clusterVersion returns the version in force, or -1 if the node does not respond.
func (n *node) clusterVersion() int {
	var view struct {
		Version struct {
			InForce int `json:"in_force"`
		} `json:"cluster_version"`
	}
	if n.request("GET", "/v1/cluster", &view) != http.StatusOK {
		return -1
	}
	return view.Version.InForce
}

// awaitClusterVersion waits until every node has that version in force.
func awaitClusterVersion(nodes []*node, want int) {
	for _, n := range nodes {
		n.t.Helper()
		harness.Poll(n.t, fmt.Sprintf("cluster version %d at %s", want, n.httpAddr), func() bool { return n.clusterVersion() == want })
	}
}

// After all nodes have crashed, the previous release loads their locks and their cluster ID.
func TestRollbackOfAStoppedCluster(t *testing.T) {
	withPrevious(t, func(t *testing.T, released version) {
		for mode, env := range map[string][]string{ackMode: {shortGrace, journalAlways}, raftMode: {shortGrace}} {
			runParallel(t, mode, func(t *testing.T) {
				nodes, want := startHeldCluster(t, mode, env...), expectedLocks{}
				nodes[0].populateDeliveries(want)
				id := awaitStoredClusterID(nodes)
				stopNodes(nodes, syscall.SIGKILL)
				startNodes(nodes, released, env...)
				nodes[0].expectLocks(want)
				expectClusterID(nodes, id)
			})
		}
	})
}
