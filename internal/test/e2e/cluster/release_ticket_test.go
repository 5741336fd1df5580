//go:build linux

package cluster

import "testing"

// In both modes, a ticket still cancels its waiter or releases its lock after a failover.
func TestReleaseByTicketAfterFailover(t *testing.T) {
	t.Parallel()
	const grace = "HOLDFAST_REATTACH_GRACE=1m"
	for mode, start := range map[string]func(*testing.T) (*testCluster, *node){
		"raft": func(t *testing.T) (*testCluster, *node) { return startRaft(t, 3, grace) },
		"priority": func(t *testing.T) (*testCluster, *node) {
			s := startCluster(t, 2, grace, "HOLDFAST_REPLICATION=ack")
			return s, s.nodes[0]
		},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s, active := start(t)
			holder, waiter := randomTicket(), randomTicket()
			expect := func(status, path string, body map[string]any) {
				t.Helper()
				if got := active.callAPI(path, body).Status; got != status {
					t.Fatalf("%s %v: %v, want %s", path, body, got, status)
				}
			}
			expect("granted", "/v1/acquire", map[string]any{"key": "k", "ticket": holder, "lease": longLease.Seconds()})
			expect("queued", "/v1/acquire", map[string]any{"key": "k", "lease": 30, "ticket": waiter, "poll": 0})
			active.kill()
			active = s.awaitLeader(s.nodesExcept(active)...)
			expect("cancelled", "/v1/release", map[string]any{"key": "k", "ticket": waiter})
			expect("released", "/v1/release", map[string]any{"key": "k", "ticket": holder})
			expect("granted", "/v1/acquire", map[string]any{"key": "k", "lease": 30, "try": true})
		})
	}
}
