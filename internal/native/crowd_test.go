package native

import (
	"crypto/tls"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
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
			conns[i] = conn{srv: srv, answersChallenges: true, challenge: challengeState{confirmed: srv.possibleTakeovers()}}
			grant.Late = late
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

// stallingSink blocks in Push, and so holds the node's mutex, until resume is closed.
type stallingSink struct{ entered, resume chan struct{} }

func (s stallingSink) Push(*locks.Reply) { close(s.entered); <-s.resume }
func (s stallingSink) Flush()            {}

// While the holder of the node's mutex is preempted, connections with input wait without a stack, a
// batch or a buffer.
func TestBurstUsesFewStacks(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory)
		clients := make([]*client, 4*maxWorkingReaders)
		for i := range clients {
			clients[i] = f.connectWithHello("c")
		}
		stall := stallingSink{make(chan struct{}), make(chan struct{})}
		s := f.node.Open(locks.Origin{}, stall)
		defer s.Close()
		synctest.Wait()
		go s.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: 8}})
		<-stall.entered
		for i, c := range clients {
			c.send(acquireRequest(1, fmt.Sprint(i)))
		}
		for range clients { // synctest cannot wait for goroutines at a mutex
			runtime.Gosched()
		}
		close(stall.resume)
		for _, c := range clients {
			if r := c.nextReply(); r.Status != wire.StatusGranted {
				t.Fatalf("got %v", r)
			}
		}
		synctest.Wait()
		if stacks := len(f.srv.stacks.idle); stacks > maxWorkingReaders {
			t.Errorf("%d connections used %d stacks", len(clients), stacks)
		}
	})
}

// Readers that wait for the node give up their turns.
func TestPingIsAnsweredWhileReadersAreBlocked(t *testing.T) {
	for name, request := range map[string]wire.Request{"acquire": acquireRequest(1, "k"), "local reply": cancelRequest(1, 2)} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				g := newGatedFixture(t, func(n *node.Config, _ *Config) { n.BufferBytes = 1 })
				g.connectWithHello("holder").send(acquireRequest(1, "k"))
				start := time.Now()
				for range 2 * maxWorkingReaders {
					g.connectWithHello("blocked").send(request)
					synctest.Wait()
				}
				g.connectWithHello("other").sync()
				if waited := time.Since(start); waited > 0 {
					t.Errorf("the pong took %v", waited)
				}
				g.openGate()
			})
		})
	}
}

// Each time a peer link becomes runnable, it waits for only a few TLS handshakes.
func TestHandshakesStayOutOfTheRunQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the operating system does not decide the order
	const count = 1000
	var begun atomic.Int32
	cfg := DefaultConfig(newNode(t))
	cfg.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		begun.Add(1)
		return nil, nil
	}}
	srv, start := New(cfg), make(chan struct{})
	for range count {
		go func() {
			<-start
			srv.cfg.TLS.GetConfigForClient(nil)
		}()
	}
	close(start)
	var most int32
	for before := int32(0); before < count; {
		runtime.Gosched()
		now := begun.Load()
		most, before = max(most, now-before), now
	}
	if most > count/20 {
		t.Errorf("%d handshakes began in one round of the scheduler", most)
	}
}
