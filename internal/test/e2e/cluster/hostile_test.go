//go:build linux

package cluster

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"holdfast/internal/replica"
)

var joiningHeartbeat = replica.Heartbeat{Role: replica.Joining, Active: replica.Nobody}

// An authenticated peer sends nonsensical messages. The nodes ignore them or drop the link, and
// service is unaffected.
func TestHostilePeer(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	n1.start()
	n2.start()
	n1.awaitRole("active")
	n2.awaitRole("standby")
	marks := logMarks(s.nodes[:2])
	was := n1.state()
	far := replica.Position{Epoch: replica.Epoch(was.Epoch), Seq: 1 << 52}
	here := replica.Position{Epoch: replica.Epoch(was.Epoch), Seq: 1}
	run := replica.AppendEvent(nil, []byte{4, 0, 3, 'k', 'e', 'y', 1}) // ends a hold on a key that is not held
	broken := []byte{0xFF, 0xFF, 0xFF, 0xFF, 1}
	for _, n := range []*node{n1, n2} {
		x := newFakePeer(t, s, n, joiningHeartbeat)
		for name, ms := range map[string][]replica.Message{
			"activate":          {&replica.Activate{ID: 1, Position: here}, &replica.Activate{}},
			"prepare":           {&replica.Prepare{ID: 1, Position: here, Hash: 1}, &replica.Activate{ID: 1, Position: here}},
			"prepared":          {&replica.Prepared{ID: 1, OK: true}, &replica.Prepared{ID: 0, OK: true}},
			"stream":            {&replica.Stream{ID: 1, Epoch: here.Epoch, First: 2, Events: run}},
			"stream, gap":       {&replica.Stream{ID: 1, Epoch: here.Epoch, First: 1 << 52, Events: run}},
			"stream, epoch":     {&replica.Stream{ID: 1, Epoch: 1 << 52, First: 1, Prev: here, Events: run}},
			"stream, broken":    {&replica.Stream{ID: 1, Epoch: here.Epoch, First: 2, Events: broken}},
			"chunk":             {&replica.Chunk{ID: 1, Position: here, First: true, Last: true, Events: run}},
			"follow from ahead": {&replica.Follow{ID: 9, Position: far, StateComplete: true}},
			"follow nothing":    {&replica.Follow{ID: math.MaxUint64}},
			"fetch":             {&replica.Fetch{ID: 3}, &replica.Fetch{ID: 4, Position: far, StateComplete: true}},
			"ack ahead":         {&replica.Follow{ID: 10}, &replica.Ack{ID: 10, Position: far}},
			"failback":          {&replica.Failback{}},
			"merged":            {&replica.Merged{ID: 1}, &replica.OfferRefused{ID: 1}, &replica.Diverged{}, &replica.Resume{}, &replica.Lost{}},
			"hash":              {&replica.Hash{ID: 1, Position: here, Hash: 1}, &replica.Hash{ID: 10, Position: far}},
			"chunk of no offer": {&replica.OfferChunk{ID: 1, Events: run}, &replica.OfferChunk{ID: 1, Last: true, Events: run}},
			"hello again":       {&replica.Hello{}, &replica.Hello{Name: "n1", Incarnation: 1}},
			"rank out of range": {&replica.Heartbeat{Nonce: 1 << 40, Role: replica.Active, Active: 7, ActiveEpoch: 1 << 52, ActiveAge: math.MaxInt64, AlivePeers: 0xFF}},
			"refuse":            {&replica.Refuse{From: 7, Code: 200, Text: strings.Repeat("\x00", 1024)}},
		} {
			x.send(ms...)
			if !n.isRunning() {
				t.Fatalf("%s ended after %q", n.name, name)
			}
		}
	}
	if st := n1.state(); st.Epoch != was.Epoch {
		t.Errorf("the epoch went from %d to %d", was.Epoch, st.Epoch)
	}
	expectUndisturbed(t, s.nodes[:2], marks)
	s.awaitReplicated(n1)
}

// Neither a flood of Follow messages nor an endless offer of unknown events makes the node's memory
// grow.
func TestHostileFlood(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	n1.start()
	n2.start()
	n1.awaitRole("active")
	n2.awaitRole("standby")
	marks := logMarks(s.nodes[:2])
	x := newFakePeer(t, s, n1, joiningHeartbeat)
	for i := range 100 {
		var ms []replica.Message
		for j := range 200 {
			ms = append(ms, &replica.Follow{ID: uint64(200*i + j)})
		}
		x.send(ms...)
	}
	expectUndisturbed(t, s.nodes[:2], marks)
	before := n1.residentKB()
	x.send(&replica.Offer{ID: 1, StateComplete: false})
	chunk := bytes.Repeat(replica.AppendEvent(nil, []byte{255, 0}), 8000) // an unknown event type
	for range 200 {
		x.send(&replica.OfferChunk{ID: 1, Events: chunk})
	}
	if after := n1.residentKB(); after > before+64<<10 {
		t.Errorf("resident memory went from %d to %d KiB", before, after)
	}
	expectUndisturbed(t, s.nodes[:2], marks)
}

// residentKB returns the resident set size of the node's process.
func (n *node) residentKB() (kib int) {
	n.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.proc.Cmd.Process.Pid))
	if err != nil {
		n.t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(b), "VmRSS:")
	if _, err := fmt.Sscan(after, &kib); err != nil {
		n.t.Fatal(err)
	}
	return kib
}
