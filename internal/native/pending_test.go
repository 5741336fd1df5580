package native

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"holdfast/internal/locks"
	"holdfast/internal/native/translate"
	"holdfast/internal/node"
	"holdfast/wire"
)

// modelAcquire is one acquire in the reference model, which is a plain list.
type modelAcquire struct {
	id        uint32
	key       string
	ref       requestRef
	queued    bool   // the connection believes that it is queued
	decided   bool   // its final reply is made, though it may still wait at the gate
	wantReply string // the reply that the client should read; empty until it passes the gate
	written   bool
}

// pendingModel drives a connection without a socket and compares its bookkeeping with a reference
// model. It simulates the node's gate, at which replies may wait.
type pendingModel struct {
	c             *conn
	acquires      []*modelAcquire
	lastToken     uint64
	gotReplies    []string
	firstMismatch string
	gateClosed    bool
	gatedPushes   []func()
}

func newPendingModel() *pendingModel {
	srv := &Server{cfg: DefaultConfig(nil), errorMessages: translate.NewErrorMessages(time.Hour, 10), activeNode: func() node.ActiveNode { return node.ActiveNode{Here: true} }}
	srv.cfg.MaxPending = 1 << 20
	return &pendingModel{c: &conn{srv: srv}}
}

func (m *pendingModel) addAcquire(id uint32, key string) *modelAcquire {
	a := &modelAcquire{id: id, key: key, ref: m.c.nextRef(id)}
	m.acquires = append(m.acquires, a)
	return a
}

// replyFromTable simulates a reply from the table, and records what the client should read.
func (m *pendingModel) replyFromTable(a *modelAcquire, code locks.Code) {
	m.lastToken++
	r := locks.Reply{Ref: uint64(a.ref), Op: locks.OpAcquire, Code: code, Key: []byte(a.key), Token: locks.Token(m.lastToken), Lease: time.Hour}
	if code == locks.Queued {
		a.queued = true
		m.c.Queued(&r)
	} else {
		a.decided = true
	}
	m.sendThroughGate(func() {
		if code != locks.Queued {
			a.queued, a.wantReply = false, expectedReply(a, &r)
		}
		m.c.Push(&r)
		clear(r.Key) // the connection must not retain the key
	})
}

// replyLocally simulates an error that the connection answers without the table.
func (m *pendingModel) replyLocally(a *modelAcquire) {
	a.decided = true
	frame := wire.Reply{Op: wire.OpAcquire, Status: wire.StatusError, ID: a.id, Key: []byte(a.key), Code: wire.CodeBadArgument}
	p := m.c.ensurePending()
	p.localReplies = append(p.localReplies, localReply{frame: frame, ordered: a.id == 0, ref: a.ref})
	m.sendThroughGate(func() {
		a.wantReply = formatReply(a.id, a.key, wire.StatusError, wire.CodeBadArgument, 0)
		m.c.Push(&locks.Reply{Code: node.Marker})
	})
}

// sendThroughGate calls push now if the gate is open, and otherwise when it opens.
func (m *pendingModel) sendThroughGate(push func()) {
	m.gatedPushes = append(m.gatedPushes, push)
	if !m.gateClosed {
		m.openGate()
	}
}

// openGate delivers the waiting replies, and compares the output after each.
func (m *pendingModel) openGate() {
	all := m.gatedPushes
	m.gatedPushes = nil
	for _, push := range all {
		push()
		m.compareOutput()
	}
}

func expectedReply(a *modelAcquire, r *locks.Reply) string {
	var frame wire.Reply
	new(translate.ErrorMessages).FillFrame(r, &frame)
	token := uint64(0)
	if r.Code == locks.Granted {
		token = uint64(r.Token)
	}
	return formatReply(a.id, a.key, frame.Status, frame.Code, token)
}

func formatReply(id uint32, key string, status wire.Status, code wire.Code, token uint64) string {
	return fmt.Sprintf("%d %s %c %d %d", id, key, status, code, token)
}

// readOutput decodes and removes everything that the connection would write.
func (m *pendingModel) readOutput() {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	for m.c.fillOutput() {
		b := m.c.out.beginWrite()
		for at := b.start; at < b.end; {
			var r wire.Reply
			n, err := r.Decode(b.data[at:b.end])
			if err != nil || n == 0 {
				panic(err)
			}
			at += n
			m.gotReplies = append(m.gotReplies, formatReply(r.ID, string(r.Key), r.Status, r.Code, r.Token))
		}
		m.c.out.advance(len(b.writing))
	}
}

// expectedOutput returns the replies that should be written now: those with an id immediately, and
// those of ordered mode after all earlier ones of their key. It is called after every reply, so its
// result concerns a single key.
func (m *pendingModel) expectedOutput() []string {
	var want []string
	blocked := map[string]bool{}
	for _, a := range m.acquires {
		if a.wantReply == "" {
			blocked[a.key] = blocked[a.key] || a.id == 0
		} else if !a.written && (a.id != 0 || !blocked[a.key]) {
			a.written = true
			want = append(want, a.wantReply)
		}
	}
	return want
}

// compareOutput reads the output and records the first difference from the model.
func (m *pendingModel) compareOutput() {
	m.readOutput()
	if want := m.expectedOutput(); m.firstMismatch == "" && !slices.Equal(m.gotReplies, want) {
		m.firstMismatch = fmt.Sprintf("wrote %q, want %q", m.gotReplies, want)
	}
	m.gotReplies = nil
}

func (m *pendingModel) check(t *rapid.T) {
	if m.compareOutput(); m.firstMismatch != "" {
		t.Fatal(m.firstMismatch)
	}
	m.checkCounts(t)
}

func (m *pendingModel) checkCounts(t *rapid.T) {
	var queued, held int
	var refs []requestRef
	oldest := map[uint32]requestRef{}
	waits := map[string]bool{}
	for _, a := range m.acquires {
		switch {
		case a.queued:
			queued++
			refs = append(refs, a.ref)
			waits[a.key] = true
			if _, ok := oldest[a.id]; !ok {
				oldest[a.id] = a.ref
			}
		case a.wantReply != "" && !a.written:
			held++
		}
	}
	p := m.c.pending
	if p == nil {
		p = new(pendingRequests)
	}
	if p.queuedCount != queued || p.reorder.heldCount != held {
		t.Fatalf("%d queued and %d held, want %d and %d", p.queuedCount, p.reorder.heldCount, queued, held)
	}
	if all := p.queuedInOrder(); !slices.Equal(all, refs) {
		t.Fatalf("all: %x, want %x", all, refs)
	}
	for id := range uint32(4) {
		r, ok := p.oldestWithID(id)
		if want, there := oldest[id]; ok != there || r != want {
			t.Fatalf("oldest of id %d: %x %v, want %x %v", id, r, ok, want, there)
		}
	}
	for _, key := range modelKeys {
		if p.hasQueuedAcquire([]byte(key)) != waits[key] {
			t.Fatalf("waitsFor(%s) is %v", key, !waits[key])
		}
	}
	if queued+held == 0 && (len(p.countByKey) != 0 || len(p.byID) != 0 || len(p.reorder.queues) != 0 || len(p.reorder.replies) != 0) {
		t.Fatalf("nothing is pending, but kept: %+v", p)
	}
}

var (
	modelKeys  = []string{"a", "b", "c"}
	modelIDs   = []uint32{0, 0, 0, 1, 2, 3}
	finalCodes = []locks.Code{locks.Granted, locks.NotGranted, locks.Cancelled, locks.Mismatch, locks.Moved}
)

func TestPendingModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newPendingModel()
		final := rapid.SampledFrom(finalCodes)
		drawAcquire := func(t *rapid.T) *modelAcquire {
			return m.addAcquire(rapid.SampledFrom(modelIDs).Draw(t, "id"), rapid.SampledFrom(modelKeys).Draw(t, "key"))
		}
		t.Repeat(map[string]func(*rapid.T){
			"waits":    func(t *rapid.T) { m.replyFromTable(drawAcquire(t), locks.Queued) },
			"at once":  func(t *rapid.T) { m.replyFromTable(drawAcquire(t), final.Draw(t, "code")) },
			"refused":  func(t *rapid.T) { m.replyLocally(drawAcquire(t)) },
			"gate":     func(t *rapid.T) { m.gateClosed = !m.gateClosed; m.openGate() },
			"no reply": func(t *rapid.T) { m.readOutput() },
			"answered": func(t *rapid.T) {
				var waiting []*modelAcquire
				for _, a := range m.acquires {
					if a.queued && !a.decided {
						waiting = append(waiting, a)
					}
				}
				if len(waiting) == 0 {
					t.Skip("nobody waits")
				}
				m.replyFromTable(rapid.SampledFrom(waiting).Draw(t, "which"), final.Draw(t, "code"))
			},
			"": m.check,
		})
	})
}

// The cost of a reply does not grow with the number of queued acquires (here 65,536), even if they
// are answered in reverse order.
func BenchmarkReplyInReverseOrder(b *testing.B) {
	for _, id := range []uint32{0, 7} {
		b.Run(fmt.Sprintf("id=%d", id), func(b *testing.B) {
			const waiting = 65_536
			key := []byte("key")
			frame := wire.Reply{Op: wire.OpAcquire, Status: wire.StatusNotGranted, Key: key}
			var p *pendingRequests
			for i := range b.N {
				if i%waiting == 0 {
					b.StopTimer()
					p = new(pendingRequests)
					for n := range uint32(waiting) {
						p.addQueued(makeRef(n, id), key)
						if id == 0 {
							p.reorder.addWaiting(makeRef(n, id), key)
						}
					}
					b.StartTimer()
				}
				r := makeRef(uint32(waiting-1-i%waiting), id)
				p.removeQueued(r, key)
				if id == 0 {
					p.reorder.holdReply(r, &frame)
				}
			}
		})
	}
}

// The order of refs survives the counter's wraparound and ignores forcedTryBit.
func TestRefOrder(t *testing.T) {
	const last = 1<<31 - 1
	for _, pair := range [][2]requestRef{
		{makeRef(1, 9), makeRef(2, 3)},
		{makeRef(last-1, 0), makeRef(last, 0)},
		{makeRef(last, 0), makeRef(last+1, 0)},
		{makeRef(last, 0), makeRef(last+5, 0)},
		{makeRef(7, 0) | forcedTryBit, makeRef(8, 0)},
		{makeRef(7, 0), makeRef(8, 0) | forcedTryBit},
	} {
		if !pair[0].sentBefore(pair[1]) || pair[1].sentBefore(pair[0]) || pair[0].sentBefore(pair[0]) {
			t.Errorf("%x is not before %x", pair[0], pair[1])
		}
	}
	if id := (makeRef(3, 1<<32-1) | forcedTryBit).id(); id != 1<<32-1 {
		t.Errorf("id %d", id)
	}
}
