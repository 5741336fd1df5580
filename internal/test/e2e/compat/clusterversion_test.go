//go:build linux

package compat

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

const (
	holdVersion    = "HOLDFAST_MAX_CLUSTER_VERSION=0"
	holdVersion1   = "HOLDFAST_MAX_CLUSTER_VERSION=1"
	versionTooHigh = ", but HOLDFAST_MAX_CLUSTER_VERSION is 0"
	releaseTooOld  = "the data has cluster version 2, but this release supports only 1"
)

// atVersion0 returns the settings that keep v at cluster version 0. A release that has no cluster
// version needs none, and would refuse the setting.
func (v version) atVersion0() []string {
	if v.hasClusterVersion() {
		return []string{holdVersion}
	}
	return nil
}

// atVersion1 returns the settings that keep v, which has a cluster version, from going above 1.
func (v version) atVersion1() []string {
	if v.maxClusterVersion() > 1 {
		return []string{holdVersion1}
	}
	return nil
}

// supportsLatestClusterVersion reports whether a rollback to v needs no version to be held.
func (v version) supportsLatestClusterVersion() bool {
	return v.maxClusterVersion() == currentVersion.maxClusterVersion()
}

// A journal that was written with the version held at one that the release supports opens in the
// release. After the version has risen above that, the release refuses to start and leaves the journal
// intact.
func TestRollbackOfJournal(t *testing.T) { forEachRelease(t, testRollbackOfJournal) }

func testRollbackOfJournal(t *testing.T, released version) {
	n, want := newNode(t, "HOLDFAST_JOURNAL=always"), expectedLocks{}
	run := func(prefix string, v version, env ...string) {
		n.start(v, env...)
		n.awaitOK("/active")
		n.expectLocks(want)
		n.populateLocks(want, prefix)
		n.stop(syscall.SIGKILL)
	}
	run("before/", released, released.atVersion0()...)
	run("held/", currentVersion, holdVersion)
	run("back/", released, released.atVersion0()...)
	failure := "events that this version does not know"
	if released.hasClusterVersion() {
		n.start(currentVersion, holdVersion1)
		n.awaitOK("/active")
		n.populateCrowd(want)
		n.stop(syscall.SIGKILL)
		run("held1/", currentVersion, holdVersion1) // its snapshot has the crowd
		run("back1/", released, released.atVersion1()...)
		failure = releaseTooOld
	}
	run("raised/", currentVersion)
	if released.supportsLatestClusterVersion() {
		run("raised-again/", currentVersion) // its snapshot splits the crowd
		run("back-raised/", released)
	} else {
		n.start(released)
		n.awaitFailure(failure)
	}
	n.start(currentVersion, holdVersion)
	n.awaitFailure(versionTooHigh)
	run("after/", currentVersion)
	run("split/", currentVersion) // from a snapshot at the latest version
}

// With the version held at one that the release supports, a cluster can be rolled back under load.
// Once the version has risen above that, such nodes exit, even if they are a majority, and nothing is
// lost.
func TestRollbackOfCluster(t *testing.T) { forEachRelease(t, testRollbackOfCluster) }

func testRollbackOfCluster(t *testing.T, released version) {
	type failures struct{ released, held string }
	modes := map[string]failures{ackMode: {`supports only 0: upgrade it`, `supports only 0: upgrade it`}}
	if released.hasRaft() {
		modes[raftMode] = failures{"unknown events", versionTooHigh}
	}
	for mode, failure := range modes {
		if released.supportsLatestClusterVersion() {
			failure.released = failure.held // it is refused only if its version is held
		} else if released.hasClusterVersion() {
			failure.released = "supports only 1"
		}
		runParallel(t, mode, func(t *testing.T) {
			nodes, want := startCluster(t, currentVersion, mode, holdVersion), expectedLocks{}
			nodes[0].populateLocks(want, "held/")
			rollBackAndUpgrade := func(releasedEnv, upgradedEnv []string) {
				defer startLoad(t, nodes)()
				roll := func(next version, env ...string) {
					for _, n := range slices.Backward(nodes) {
						n.stop(syscall.SIGTERM)
						n.start(next, env...)
						awaitSync(nodes)
					}
					nodes[0].expectLocks(want)
				}
				roll(released, releasedEnv...)
				roll(currentVersion, upgradedEnv...)
			}
			if released.hasClusterVersion() {
				rollBackAndUpgrade([]string{holdVersion}, []string{holdVersion1})
				awaitClusterVersion(nodes, 1)
				nodes[0].populateLocks(want, "held1/")
			}
			if released.supportsLatestClusterVersion() {
				nodes[0].populateCrowd(want)
			}
			rollBackAndUpgrade(nil, nil)
			awaitClusterVersion(nodes, currentVersion.maxClusterVersion())
			nodes[0].populateLocks(want, "raised/") // in Raft mode, this also stores the commit index of the rise

			nodes[1].stop(syscall.SIGTERM)
			nodes[2].stop(syscall.SIGTERM)
			if released.supportsLatestClusterVersion() {
				nodes[1].start(released, holdVersion)
			} else {
				nodes[1].start(released)
			}
			nodes[2].start(currentVersion, holdVersion)
			nodes[1].awaitFailure(failure.released)
			nodes[2].awaitFailure(failure.held)
			nodes[1].start(currentVersion)
			nodes[2].start(currentVersion)
			awaitSync(nodes)
			nodes[0].expectLocks(want)
			nodes[0].drainQueues(want, currentVersion, "raised/")
		})
	}
}

// clusterVersion returns the version in force, which is 0 in a release that has none, or -1 if the
// node does not respond.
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

// expectNewFields checks the requests that need cluster version 1 on an upgraded active node. If
// there are outdated nodes, value and resize must be refused with their names, and a grant has no
// slot.
func (n *node) expectNewFields(outdated []int) {
	n.t.Helper()
	for _, option := range []string{"", "&value=v", "&resize=1"} {
		var result struct {
			Slot   *int
			Detail string
		}
		status := n.request("POST", fmt.Sprintf("/v1/acquire?key=new/%d&slots=2%s", ticketCounter.Add(1), option), &result)
		if option == "" || len(outdated) == 0 {
			if status != http.StatusOK || (result.Slot != nil) != (len(outdated) == 0) {
				n.t.Fatalf("acquire%s with outdated nodes %v: %d %+v", option, outdated, status, result)
			}
			continue
		}
		for _, i := range outdated {
			if status != http.StatusConflict || !strings.Contains(result.Detail, fmt.Sprintf("n%d ", i+1)) {
				n.t.Fatalf("acquire%s with outdated nodes %v: %d %s", option, outdated, status, result.Detail)
			}
		}
	}
}
