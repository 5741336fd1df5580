//go:build linux

package cluster

import (
	"strings"
	"testing"
	"time"
)

// A former active node has seen its clients leave, and a restarted one has missed their extensions.
// Neither may present that as a fact about the clients.
func TestStandbysSayOnlyWhatTheyKnow(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, noFailback)
	former, active, restarted := s.nodes[0], s.nodes[1], s.nodes[2]
	restarted.awaitBody("/ui/locks", "Take your first lock")
	holder := former.newJob("holder")
	holder.mustAcquire("k", longLease)
	former.switchOver(active.name)
	active.awaitRole("active")
	former.awaitRole("standby")
	holder.Close()
	active.newJob("waiter").acquireInBackground("k", time.Hour)
	active.awaitState("the waiter", func(st nodeState) bool { return st.Waiters == 1 })
	restarted.kill()
	restarted.start()
	restarted.awaitRole("standby")
	s.awaitReplicated(active)

	for _, n := range []*node{former, restarted} {
		for _, path := range []string{"/", "/ui/locks", "/ui/lock?key=k", "/ui/owner?name=waiter"} {
			if page := n.awaitBody(path, "holder"); strings.Contains(page, "disconnected") {
				t.Errorf("%s%s calls a client disconnected", n.name, path)
			}
		}
		for _, view := range []string{"lock?key=k&", "locks?", "owner?name=waiter&"} {
			if body := n.awaitBody("/v1/"+view+"local=1", "holder"); strings.Contains(body, `"connected":false`) || strings.Contains(body, "client_lost") {
				t.Errorf("%s: %s", n.name, body)
			}
		}
		n.awaitBody("/", "to this node")
	}
	restarted.awaitBody("/ui/lock?key=k", "last extension unknown")
	active.awaitBody("/ui/lock?key=k", "no extension seen")
}

func TestStandbyWithoutHistoryDropsTheFirstStep(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 2, "HOLDFAST_HISTORY_BYTES=0")
	active, standby := s.nodes[0], s.nodes[1]
	standby.awaitBody("/ui/locks", "Take your first lock")
	active.newJob("holder").mustAcquire("k", longLease).Release(t.Context())
	s.awaitReplicated(active)
	if strings.Contains(standby.awaitBody("/ui/locks", "None that this node knows of."), "first lock") {
		t.Error("the standby has the hint after a lock was taken and released")
	}
}
