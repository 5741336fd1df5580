package native

import (
	"fmt"
	"runtime"
	"testing"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// One release can grant a key to thousands of connections, all under the node's mutex.
func TestGrantToIdleConnectionAllocatesLittle(t *testing.T) {
	srv := New(DefaultConfig(newNode(t)))
	conns := make([]conn, 2000)
	grant := locks.Reply{Op: locks.OpAcquire, Code: locks.Granted, Ref: 1, Key: fmt.Appendf(nil, "%0100d", 0), Token: 8}
	for _, late := range []bool{false, true} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range conns {
			conns[i] = conn{srv: srv, answersChallenges: true, sawOtherActive: late}
			conns[i].Push(&grant)
		}
		runtime.ReadMemStats(&after)
		if each := int(after.TotalAlloc-before.TotalAlloc) / len(conns); each > 1500 {
			t.Errorf("a grant allocates %d bytes (behind a challenge: %t)", each, late)
		}
	}
}

// The writer reads the head buffer without the mutex, while further replies enlarge it.
func TestOutputGrowsDuringWrite(t *testing.T) {
	var o output
	defer o.discard()
	var want []byte
	add := func(id uint32) {
		r := wire.Reply{Op: wire.OpPing, Status: wire.StatusPong, ID: id}
		o.add(&r, countAsOutput)
		want = wire.AppendReply(want, &r)
	}
	add(1)
	first := o.beginWrite().writing
	for id := range uint32(500) {
		add(id)
	}
	got := string(first)
	o.advance(len(first))
	if got += string(o.beginWrite().writing); got != string(want) {
		t.Errorf("two writes have %d bytes, which differ from the %d that were added", len(got), len(want))
	}
}
