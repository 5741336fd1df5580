//go:build linux

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The journal (snapshot and later events), the token mark and the tokens file of the release open whole.
func TestStoredData(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			tokens := filepath.Join(t.TempDir(), "tokens")
			n := newNode(t, "HOLDFAST_JOURNAL=always", "HOLDFAST_TOKENS_FILE="+tokens)
			n.auth = run(t, ".", released.cli, "token", "ops", "--scope", "operate", "--file", tokens)
			limited := run(t, ".", released.cli, "token", "ci", "--scope", "lock", "--prefix", "build/", "--file", tokens)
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

// Upgrading the active first makes old standbys follow a new active; upgrading it last does the reverse.
func TestRollingUpgrade(t *testing.T) {
	for _, replication := range []string{"async", "ack"} {
		for name, order := range map[string][]int{"active first": {0, 1, 2}, "active last": {2, 1, 0}} {
			t.Run(replication+"/"+name, func(t *testing.T) {
				// The nodes keep no journal, so state survives only through the peer protocol.
				nodes := startCluster(t, released, "HOLDFAST_REPLICATION="+replication)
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
				run(t, ".", released.cli, "run", "--addr", nodes[2].native, "old-client", "--", "true")
			})
		}
	}
}

// startCluster starts three nodes and waits until the first is active.
func startCluster(t *testing.T, v version, setting string) (nodes []*node) {
	var peers []string
	for _, name := range []string{"n1", "n2", "n3"} {
		n := newNode(t, "HOLDFAST_NODE="+name, setting, "HOLDFAST_CLUSTER_SECRET=a-secret-for-tests",
			"HOLDFAST_TAKEBACK_DELAY=100ms", "HOLDFAST_SUSPICION=5s")
		nodes, peers = append(nodes, n), append(peers, name+"=http://"+n.http)
	}
	for _, n := range nodes {
		n.env = append(n.env, "HOLDFAST_PEERS="+strings.Join(peers, ","))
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
