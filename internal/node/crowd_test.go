package node

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
)

// crowdSink counts the flushes of all sessions that share it. They block until slow is closed.
type crowdSink struct {
	slow    chan struct{}
	flushes atomic.Int32
}

func (*crowdSink) Push(*locks.Reply) {}

func (s *crowdSink) Flush() {
	if s.flushes.Add(1) > 64 && s.slow != nil {
		<-s.slow
	}
}

// withRunningNode runs test under synctest. stop ends Run, and waits for it.
func withRunningNode(t *testing.T, test func(n *Node, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		n, err := New(Config{Name: "n1", Table: locks.DefaultConfig()})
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

