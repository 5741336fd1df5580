package node

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// crowdSink counts the flushes of all sessions that share it. They block until slow, if any,
// is closed.
type crowdSink struct {
	slow    chan struct{}
	flushes atomic.Int32
}

func (*crowdSink) Push(*locks.Reply) {}

func (s *crowdSink) Flush() {
	if s.flushes.Add(1); s.slow != nil {
		<-s.slow
	}
}

// withRunningNode runs test under synctest. stop ends Run, and waits for it.
func withRunningNode(t *testing.T, test func(n *Node, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		table := locks.DefaultConfig()
		table.MaxStep = 1 << 20 // so that one critical section answers a whole crowd
		n, err := New(Config{Name: "n1", Table: table})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.Run(ctx) })
		stop := func() { cancel(); running.Wait() }
		defer stop()
		synctest.Wait()
		test(n, stop)
	})
}

func acquireKey(s *Session, key string, flags locks.Flags, lease time.Duration) {
	s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: 1, Key: []byte(key), Flags: flags, Lease: lease}})
}

// Peer links and the timer wait for the mutex behind a few clients, whatever the others ask for.
func TestFewClientsWaitAtTheMutex(t *testing.T) {
	for name, call := range map[string]func(*Node, *Session){
		"request":   func(_ *Node, s *Session) { acquireKey(s, "k", 0, time.Hour) },
		"ping":      func(_ *Node, s *Session) { s.Sync() },
		"marker":    func(_ *Node, s *Session) { s.PushMarker() },
		"positions": func(_ *Node, s *Session) { s.QueuePositions(nil, nil) },
		"close":     func(_ *Node, s *Session) { s.Close() },
		"open":      func(n *Node, _ *Session) { n.Open(locks.Origin{}, new(crowdSink)) },
		"status":    func(n *Node, _ *Session) { n.Status() },
		"view":      func(n *Node, _ *Session) { n.View([]byte("k"), 1, 1) },
		"holders":   func(n *Node, _ *Session) { n.Holders(context.Background(), HoldersQuery{Key: "k"}) },
		"confirm":   func(n *Node, _ *Session) { n.BeginConfirm(0, func(bool) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			withRunningNode(t, func(n *Node, _ func()) {
				var sessions []*Session
				for range 100 {
					sessions = append(sessions, n.Open(locks.Origin{}, new(crowdSink)))
				}
				// synctest cannot wait for goroutines at a mutex, so the clients ahead are simulated.
				for range maxMutexWaiters {
					n.waiterSlots <- struct{}{}
					n.mutexWaiters.Add(1)
				}
				var served atomic.Int32
				for _, s := range sessions {
					go func() { call(n, s); served.Add(1) }()
				}
				synctest.Wait()
				n.Step(tickInput)
				n.RunDue()
				if served.Load() > 0 {
					t.Errorf("%d further clients reached the mutex", served.Load())
				}
				for range maxMutexWaiters {
					n.mutexWaiters.Add(-1)
					<-n.waiterSlots
				}
				if synctest.Wait(); int(served.Load()) != len(sessions) {
					t.Errorf("%d of %d clients were served", served.Load(), len(sessions))
				}
			})
		})
	}
}

// queueCrowd queues shared waiters behind a lease of one second, which the timer then ends. The
// first few have sinks of their own, and count more have the given one.
func queueCrowd(n *Node, sink Sink, count int) {
	acquireKey(n.Open(locks.Origin{}, new(crowdSink)), "k", 0, time.Second)
	for range maxInlineFlushes {
		acquireKey(n.Open(locks.Origin{}, new(crowdSink)), "k", locks.Shared, time.Hour)
	}
	for range count {
		acquireKey(n.Open(locks.Origin{}, sink), "k", locks.Shared, time.Hour)
	}
}

// The timer, like a peer link, must get back to its own work while a crowd is written to.
func TestTimerDoesNotFlushACrowd(t *testing.T) {
	withRunningNode(t, func(n *Node, _ func()) {
		const count = 1000
		crowd := &crowdSink{slow: make(chan struct{})}
		queueCrowd(n, crowd, count)
		var other crowdSink
		acquireKey(n.Open(locks.Origin{}, &other), "other", 0, 2*time.Second)
		time.Sleep(2 * time.Second)
		if synctest.Wait(); other.flushes.Load() != 1 {
			t.Error("the expiry of another key waits for the crowd")
		}
		close(crowd.slow)
		if synctest.Wait(); crowd.flushes.Load() != count {
			t.Errorf("%d flushes for %d sessions", crowd.flushes.Load(), count)
		}
	})
}

func TestRunEmptiesTheFlushBacklog(t *testing.T) {
	withRunningNode(t, func(n *Node, stop func()) {
		const count = 1000
		crowd := &crowdSink{slow: make(chan struct{})}
		queueCrowd(n, crowd, count)
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { close(crowd.slow) })
		if stop(); crowd.flushes.Load() != count {
			t.Errorf("%d flushes for %d sessions", crowd.flushes.Load(), count)
		}
	})
}

// Followers that ran all at once would be ahead of every request that arrives after the change.
func TestRequestOvertakesWokenFollowers(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the operating system does not decide the order
	withRunningNode(t, func(n *Node, _ func()) {
		const count = 5000
		first, _ := n.Holders(context.Background(), HoldersQuery{Key: "k"})
		var answered atomic.Int32
		for range count {
			go func() {
				if h, _ := n.Holders(context.Background(), HoldersQuery{Key: "k", After: first.Cursor, Wait: time.Minute, Follow: true}); h.Total == 1 {
					answered.Add(1)
				}
			}()
		}
		synctest.Wait()
		s := n.Open(locks.Origin{}, new(crowdSink))
		acquireKey(s, "k", 0, time.Hour)
		for most, before := int32(0), int32(0); before < count; {
			runtime.Gosched() // as a connection's reader waits for the scheduler
			s.Sync()
			now := answered.Load()
			if most, before = max(most, now-before), now; most > count/10 {
				t.Errorf("a ping waited for %d followers", most)
				break
			}
		}
		synctest.Wait()
	})
}

// freezableEngine is an engine that a test can freeze.
type freezableEngine struct {
	Engine
	frozen bool
}

func (e *freezableEngine) Frozen() bool                   { return e.frozen }
func (e *freezableEngine) MayServe(now replica.Time) bool { return !e.frozen && e.Engine.MayServe(now) }

func newFrozenNode(t *testing.T) (n *Node, unfreeze func()) {
	n, err := New(Config{Name: "n1", Table: locks.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	n.RunDue()
	engine := &freezableEngine{Engine: n.engine, frozen: true}
	n.engine = engine
	return n, func() {
		now := n.beginSection()
		engine.frozen = false
		n.executeLocked(now, replica.Unfreeze{})
		n.finishSection()
	}
}

func TestParkedRequestsRunInStepsAndInOrder(t *testing.T) {
	n, unfreeze := newFrozenNode(t)
	var order []int
	submit := func(i int) {
		done := func() { order = append(order, i) }
		if n.Open(locks.Origin{}, new(crowdSink)).Submit([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: 8}}, done) {
			done()
		}
	}
	const count = 10 * handoffChunk
	for i := range count {
		submit(i)
	}
	n.timerWake = make(chan struct{}, 1)
	unfreeze()
	if len(order) != handoffChunk || len(n.timerWake) == 0 {
		t.Errorf("one step ran %d requests and woke the timer %d times", len(order), len(n.timerWake))
	}
	submit(count)
	for n.RunDue() == 0 {
	}
	if len(order) != count+1 || !slices.IsSorted(order) {
		t.Errorf("%d of %d requests ran; in order: %v", len(order), count+1, slices.IsSorted(order))
	}
}

// One commit can release a crowd's grants and, behind them, the response for another key.
func TestResponseOvertakesAFanOut(t *testing.T) {
	withRunningNode(t, func(n *Node, _ func()) {
		crowd := &crowdSink{slow: make(chan struct{})}
		defer close(crowd.slow)
		queueCrowd(n, crowd, 1000)
		var others crowdSink
		inCrowd := n.Open(locks.Origin{}, &others)
		acquireKey(inCrowd, "k", locks.Shared, time.Hour)
		n.beginSection()
		n.waitForJournal = true
		n.finishSection()
		time.Sleep(2 * time.Second)
		const count = 3 * maxInlineFlushes
		acquireKey(inCrowd, "other", locks.Shared, time.Hour)
		for range count - 1 {
			acquireKey(n.Open(locks.Origin{}, &others), "other", locks.Shared, time.Hour)
		}
		n.executeLocked(n.beginSection(), replica.ReleaseGate{Position: n.engine.Barrier(), Durable: true})
		n.finishSection()
		if synctest.Wait(); others.flushes.Load() != count {
			t.Errorf("%d of %d responses were flushed", others.flushes.Load(), count)
		}
	})
}

// choosySink is an Admitter.
type choosySink struct {
	crowdSink
	admits bool
}

func (s *choosySink) Admit([]locks.Command) bool { return s.admits }

// A node can learn of a takeover while a request waits.
func TestParkedBatchIsAdmittedOnlyWhenItRuns(t *testing.T) {
	for _, admits := range []bool{false, true} {
		n, unfreeze := newFrozenNode(t)
		sink, done := &choosySink{admits: !admits}, false
		n.Open(locks.Origin{}, sink).Submit([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k")}}, func() { done = true })
		sink.admits = admits
		unfreeze()
		if held := n.Status().Stats.Held > 0; held != admits || !done {
			t.Errorf("admitted: %v, held: %v, done: %v", admits, held, done)
		}
	}
}

func TestDoReportsWhetherTheBatchWasAdmitted(t *testing.T) {
	for _, admits := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
			n, unfreeze := newFrozenNode(t)
			time.AfterFunc(time.Second, unfreeze)
			s := n.Open(locks.Origin{}, &choosySink{admits: admits})
			for _, key := range []string{"parked", "immediate"} {
				if got := s.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key)}}); got != admits {
					t.Errorf("%s batch: Do returned %v, want %v", key, got, admits)
				}
			}
		})
	}
}

// Pipelining clients could otherwise keep each other parked, and fill the gate without limit.
func TestParkedRequestWaitsAtAFullGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		n, unfreeze := newFrozenNode(t)
		n.waitForJournal, n.cfg.BufferBytes = true, 1
		time.AfterFunc(time.Second, unfreeze)
		began := time.Now()
		acquireKey(n.Open(locks.Origin{}, new(crowdSink)), "k", 0, time.Hour)
		if waited := time.Since(began) - time.Second; waited != fullGateTimeout {
			t.Errorf("the request waited %v at a full gate", waited)
		}
	})
}

func TestStepDownDoesNotAllocateForEachWaiter(t *testing.T) {
	withRunningNode(t, func(n *Node, _ func()) {
		const count = 10_000
		s := n.Open(locks.Origin{}, new(crowdSink))
		for i := range count + 1 {
			s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: uint64(i), Key: []byte("k"), Ticket: locks.Ticket{1, byte(i), byte(i >> 8)}}})
		}
		n.beginSection()
		defer n.finishSection()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.stepDownLocked()
		runtime.ReadMemStats(&after)
		if mallocs := after.Mallocs - before.Mallocs; mallocs > count/10 || len(n.pendingRedirects) < count {
			t.Errorf("%d allocations for %d redirects", mallocs, len(n.pendingRedirects))
		}
	})
}
