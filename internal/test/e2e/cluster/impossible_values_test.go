//go:build linux

package cluster

import (
	"encoding/binary"
	"io"
	"testing"

	"holdfast/internal/replica"
)

// expectServing fails the test if the node answers an acquire with a server error or not at all.
func expectServing(t *testing.T, n *node) {
	t.Helper()
	r, err := n.cluster.httpClient.Post(n.url()+"/v1/acquire?key=k&try=1&lease=0.001", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if b, _ := io.ReadAll(r.Body); r.StatusCode >= 500 {
		t.Errorf("got the response %d %s", r.StatusCode, b)
	}
}

// An authenticated peer reports impossible values. The active node rejects tokens and epochs near
// the maximum, and an epoch ahead of the peer's tokens does not make it start one epoch after
// another.
func TestPeerReportsImpossibleValues(t *testing.T) {
	t.Parallel()
	grant := []byte{2, 1, 4, 'e', 'v', 'i', 'l'} // a grant without a ticket, as nodes encode it
	grant = binary.AppendUvarint(grant, 1<<64-1)
	grant = append(grant, 60, 1, 0, 0, 0, 1)
	for name, build := range map[string]func(epoch uint64) (heartbeat replica.Heartbeat, more []replica.Message){
		"a token at the end": func(uint64) (replica.Heartbeat, []replica.Message) {
			return replica.Heartbeat{Role: replica.Joining, Active: replica.Nobody, Highest: 1<<53 - 1}, nil
		},
		"an epoch at the end": func(uint64) (replica.Heartbeat, []replica.Message) {
			return replica.Heartbeat{Role: replica.Joining, Active: replica.Nobody, Position: replica.Position{Epoch: 1<<53 - 1, Seq: 1}}, nil
		},
		"a later epoch than its tokens": func(epoch uint64) (replica.Heartbeat, []replica.Message) {
			later := joiningHeartbeat
			later.Position = replica.Position{Epoch: replica.Epoch(epoch + 1<<40), Seq: 1}
			return later, nil
		},
		"a token without bound in an offer": func(uint64) (replica.Heartbeat, []replica.Message) {
			return joiningHeartbeat, []replica.Message{&replica.Offer{ID: 1}, &replica.OfferChunk{ID: 1, Last: true, Events: replica.AppendEvent(nil, grant)}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3)
			n1 := s.nodes[0]
			n1.start()
			s.nodes[1].start()
			n1.awaitRole("active")
			x := newFakePeer(t, s, n1, joiningHeartbeat)
			heartbeat, more := build(n1.state().Epoch)
			x.mu.Lock()
			x.heartbeat = heartbeat
			x.mu.Unlock()
			x.send(more...)
			x.send()
			expectServing(t, n1)
			if st := n1.state(); st.Role != "active" || st.Epoch >= replica.MaxPeerValue {
				t.Errorf("n1 is %+v", st)
			}
		})
	}
}
