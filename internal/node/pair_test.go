package node_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// fakeLink is one node's end of the in-memory link between two nodes. Messages reach the other end
// in order, and are queued while the link is paused.
type fakeLink struct {
	mu           sync.Mutex
	queue        []replica.Input // messages for the other node
	paused       bool
	deliverReady chan struct{} // capacity 1: the queue may have messages to deliver
	pullReady    chan struct{} // capacity 1: the node has bulk data to pull

	bulkDelay  atomic.Int64 // nanoseconds that each pull of bulk data takes
	nextStall  atomic.Int64 // nanoseconds that the node stalls when it next wakes its sender
	totalStall atomic.Int64 // sum of the stalls so far, in nanoseconds
}

func newFakeLink() *fakeLink {
	return &fakeLink{deliverReady: make(chan struct{}, 1), pullReady: make(chan struct{}, 1)}
}

func trySignal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (l *fakeLink) Push(a replica.Action) bool {
	switch a := a.(type) {
	case replica.Send:
		l.mu.Lock()
		l.queue = append(l.queue, replica.Received{Link: 1, Data: replica.AppendMessage(nil, a.Msg)})
		l.mu.Unlock()
		trySignal(l.deliverReady)
		if a.Lane == replica.Bulk {
			trySignal(l.pullReady)
		}
	case replica.Wake:
		trySignal(l.pullReady)
		l.totalStall.Add(l.nextStall.Swap(0))
	case replica.CloseLink, replica.Redial:
	default:
		return false
	}
	return true
}

// nodeClock returns a clock for the node that jumps forward by each simulated stall.
func (l *fakeLink) nodeClock() *node.Clock {
	clock := node.SystemClock(0)
	runs := clock.Now
	clock.Now = func() locks.Time { return runs().Add(time.Duration(l.totalStall.Load())) }
	return clock
}

// setPaused stops or resumes delivery. Messages are queued meanwhile.
func (l *fakeLink) setPaused(paused bool) {
	l.mu.Lock()
	l.paused = paused
	l.mu.Unlock()
	trySignal(l.deliverReady)
}

func (l *fakeLink) takeQueued() []replica.Input {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused {
		return nil
	}
	all := l.queue
	l.queue = nil
	return all
}

// run pulls bulk data and delivers messages until ctx ends.
func (l *fakeLink) run(ctx context.Context, from, to *node.Node) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.pullReady:
			if d := time.Duration(l.bulkDelay.Load()); d > 0 {
				l.deliverTo(to)
				time.Sleep(d)
			}
			from.Step(replica.Pull{Link: 1, Max: 1 << 16})
		case <-l.deliverReady:
			l.deliverTo(to)
		}
	}
}

// deliverTo passes the queued messages to the other node.
func (l *fakeLink) deliverTo(to *node.Node) {
	for _, in := range l.takeQueued() {
		to.Step(in)
	}
}

// startPair starts two linked nodes and waits until n1 is active and n2 is in sync.
func startPair(t *testing.T, change func(*replica.Config)) (nodes [2]*node.Node, links [2]*fakeLink) {
	t.Helper()
	for i := range nodes {
		nodes[i], links[i] = startMember(t, replica.Rank(i), change)
	}
	connectPair(t, nodes, links)
	return nodes, links
}

// startMember starts one node of a pair, not yet linked.
func startMember(t *testing.T, rank replica.Rank, change func(*replica.Config), more ...func(*node.Config)) (*node.Node, *fakeLink) {
	t.Helper()
	m := replica.DefaultConfig()
	m.Names, m.Rank = []string{"n1", "n2"}, rank
	m.FailbackDelay = time.Hour
	if change != nil {
		change(&m)
	}
	c := newFakeLink()
	cfg := node.Config{
		Name: m.Names[rank], Version: "v0.1.0", Native: fmt.Sprintf("10.0.0.%d:7620", rank+1), HTTP: []string{fmt.Sprintf("http://10.0.0.%d:7621", rank+1)},
		Table: locks.DefaultConfig(), Cluster: &node.Cluster{Machine: m},
		Clock: c.nodeClock(),
	}
	for _, f := range more {
		f(&cfg)
	}
	n, err := node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Connect(c)
	for range 2 { // otherwise it would wait beyond the start grace for a link
		n.Step(replica.DialFailed{Peer: 1 - rank})
	}
	runInBackground(t, func(ctx context.Context) { n.Run(ctx) })
	return n, c
}

// runInBackground runs f in a goroutine until the test ends.
func runInBackground(t *testing.T, f func(ctx context.Context)) {
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
}

// connectPair links two nodes and waits until n1 is active and n2 is in sync.
func connectPair(t *testing.T, nodes [2]*node.Node, links [2]*fakeLink) {
	t.Helper()
	for _, c := range links { // neither node may receive a message before its own LinkUp
		c.setPaused(true)
	}
	for i, n := range nodes {
		runInBackground(t, func(ctx context.Context) { links[i].run(ctx, n, nodes[1-i]) })
		n.Step(replica.LinkUp{Link: 1, Dialled: i == 1})
	}
	for _, c := range links {
		c.setPaused(false)
	}
	time.Sleep(time.Second)
	synctest.Wait()
	if !nodes[0].Active().Here || !nodes[1].Status().Synced {
		t.Fatalf("n1 is %v, n2 %v", nodes[0].Status().Role, nodes[1].Status().Role)
	}
}

// After a split brain with many locks on each side, the winner merges the loser's state in chunks.
// If it were silent for the whole merge, the other node would consider it dead and start over.
func TestMergeRunsInChunks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const locked = 5000
		var largestBatch atomic.Int64 // most events produced in one batch
		observe := func(cfg *node.Config) {
			cfg.Observe = func(_ replica.Position, events []locks.Event) {
				largestBatch.Store(max(largestBatch.Load(), int64(len(events))))
			}
		}
		var nodes [2]*node.Node
		var links [2]*fakeLink
		for i := range nodes {
			nodes[i], links[i] = startMember(t, replica.Rank(i), nil, observe)
		}
		time.Sleep(3 * time.Second) // each times out waiting for the other and becomes active
		for i, n := range nodes {
			var x recordingSink
			s := n.Open(locks.Origin{}, &x)
			for j := range locked {
				s.Do([]locks.Command{acquireCommand(fmt.Sprint(i, "/", j), 1, time.Hour)})
				x.lastGrantToken(t)
				x.takeLines()
			}
			defer s.Close()
		}
		connectPair(t, nodes, links)
		for i, n := range nodes {
			if held := n.Status().Stats.Held; held != 2*locked {
				t.Errorf("n%d has %d locks, want %d", i+1, held, 2*locked)
			}
		}
		if got := largestBatch.Load(); got > 1100 {
			t.Errorf("%d events at once", got)
		}
	})
}

// A waiter disconnects during a merge that frees its key. The key must end up free, not granted to
// the closed session for an hour.
func TestMergeWithdrawsGrantToClosedSession(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var x, y, z recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y)
		defer sx.Close()
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour)})
		token := x.lastGrantToken(t)
		sy.Do([]locks.Command{acquireCommand("k", 2, time.Hour)})
		wantReplies(t, &y, "2 queued k")
		time.Sleep(100 * time.Millisecond)
		for _, c := range links {
			c.setPaused(true)
		}
		time.Sleep(3 * time.Second)
		sz := nodes[1].Open(locks.Origin{}, &z)
		defer sz.Close()
		sz.Do([]locks.Command{{Op: locks.OpRelease, Ref: 3, Key: []byte("k"), Token: token}})
		wantReplies(t, &z, "3 released k")

		links[1].bulkDelay.Store(int64(400 * time.Millisecond))
		for i, n := range nodes {
			n.Step(replica.LinkUp{Link: 1, Dialled: i == 1})
		}
		for _, c := range links {
			c.setPaused(false)
		}
		time.Sleep(200 * time.Millisecond)
		var gone sync.WaitGroup
		gone.Go(sy.Close) // Close blocks until the freeze ends
		time.Sleep(3 * time.Second)
		gone.Wait()
		wantReplies(t, &x, "1 granted k", "0 lost k")
		for i, n := range nodes {
			if st := n.Status().Stats; st.Held != 0 {
				t.Errorf("n%d has %d locks, want none", i+1, st.Held)
			}
		}
	})
}

func hourAcquireWithTicket(key string, ref uint64, name byte) locks.Command {
	c := acquireCommand(key, ref, time.Hour)
	c.Ticket = locks.Ticket{name, 1}
	return c
}

// A node that joins during releases and grants, with a snapshot of several chunks, ends up with the
// active node's state.
func TestJoinsUnderLoad(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const keys = 20_000
		var nodes [2]*node.Node
		var links [2]*fakeLink
		nodes[0], links[0] = startMember(t, 0, nil)
		time.Sleep(3 * time.Second) // n1 times out waiting for n2 and becomes active
		var x recordingSink
		s := nodes[0].Open(locks.Origin{}, &x)
		defer s.Close()
		tokens := make([]locks.Token, keys)
		take := func(i int) {
			s.Do([]locks.Command{acquireCommand(fmt.Sprint(i), 1, time.Hour)})
			tokens[i] = x.lastGrantToken(t)
			x.takeLines()
		}
		for i := range keys {
			take(i)
		}
		nodes[1], links[1] = startMember(t, 1, nil)
		var load sync.WaitGroup
		load.Go(func() {
			for i := 0; i < keys; i += 2 { // the odd keys reach n2 only through the snapshot
				s.Do([]locks.Command{{Op: locks.OpRelease, Ref: 1, Key: fmt.Append(nil, i), Token: tokens[i]}})
				take(i)
			}
		})
		connectPair(t, nodes, links)
		load.Wait()
		time.Sleep(time.Second)
		synctest.Wait()
		var sums [2]uint64
		for i, n := range nodes {
			n.Inspect(func(_ *replica.Machine, table *locks.Table) { sums[i] = table.Sum() })
		}
		if held := nodes[1].Status().Stats.Held; held != keys || sums[0] != sums[1] {
			t.Errorf("n2 has %d of %d locks, and the sum %x instead of %x", held, keys, sums[1], sums[0])
		}
	})
}

func TestSwitchoverRedirectsWaiters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, nil)
		var x, y, z recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y)
		defer sx.Close()
		defer sy.Close()
		sx.Do([]locks.Command{hourAcquireWithTicket("k", 1, 'x')})
		token := x.lastGrantToken(t)
		sy.Do([]locks.Command{hourAcquireWithTicket("k", 2, 'y')})
		x.takeLines()
		wantReplies(t, &y, "2 queued k")
		if got := nodes[0].Switchover(""); got != node.SwitchoverBegun {
			t.Fatalf("hand-off: %d", got)
		}
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &x, "0 moved ")
		wantReplies(t, &y, "2 moved k", "0 moved ")
		sx.Do([]locks.Command{{Op: locks.OpRelease, Ref: 3, Key: []byte("k"), Token: token}})
		wantReplies(t, &x, "3 moved k")
		if a := nodes[0].Active(); a.Name != "n2" || a.Native != "10.0.0.2:7620" || len(a.HTTP) != 1 || a.Here {
			t.Errorf("n1 sends clients to %+v", a)
		}

		// The new active node has the lock and the waiter's queue position.
		sz := nodes[1].Open(locks.Origin{}, &z)
		defer sz.Close()
		again := hourAcquireWithTicket("k", 4, 'y')
		again.Flags = locks.Retry
		sz.Do([]locks.Command{again})
		wantReplies(t, &z, "4 queued k")
		sz.Do([]locks.Command{{Op: locks.OpRelease, Ref: 5, Key: []byte("k"), Token: token}})
		synctest.Wait()
		wantReplies(t, &z, "5 released k", "4 granted k")
	})
}

// After a switchover, the clients of one address repeat all their acquires at once. The rate limit
// neither refuses nor counts these repeats, and still applies to every acquire that is not one.
func TestRateLimitExemptsRepeats(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var nodes [2]*node.Node
		var links [2]*fakeLink
		for i := range nodes {
			nodes[i], links[i] = startMember(t, replica.Rank(i), nil, func(cfg *node.Config) { cfg.RateLimit = 1 })
		}
		connectPair(t, nodes, links)
		var x, y recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[1].Open(locks.Origin{}, &y)
		defer sx.Close()
		defer sy.Close()
		batch := []locks.Command{hourAcquireWithTicket("k", 1, 'a'), hourAcquireWithTicket("k", 2, 'b'), hourAcquireWithTicket("k", 3, 'c')}
		for i := range batch {
			sx.Do([]locks.Command{batch[i]})
			time.Sleep(time.Second)
		}
		wantReplies(t, &x, "1 granted k", "2 queued k", "3 queued k")
		nodes[0].Switchover("")
		time.Sleep(100 * time.Millisecond)

		unknown := hourAcquireWithTicket("k", 5, 'e')
		unknown.Flags = locks.Retry
		sy.Do(append(batch,
			hourAcquireWithTicket("k", 4, 'd'), // uses up the allowance
			unknown,
			hourAcquireWithTicket("other", 6, 'a'),
			acquireCommand("k", 7, time.Hour),
			hourAcquireWithTicket("k", 8, 'a'),
		))
		wantReplies(t, &y, "1 granted k", "2 queued k", "3 queued k", "4 queued k",
			"5 limit-requests k", "6 limit-requests other", "7 limit-requests k", "8 granted k")
	})
}

// The successor crashes after n1 has stepped down, and n1 becomes active again. Its bound grants are
// now in their grace period, so it must tell their holders to reattach, although they wait for no
// reply.
func TestResumingAfterStepDownRedirectsAllSessions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var x, y recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y)
		defer sx.Close()
		defer sy.Close()
		bound := hourAcquireWithTicket("k", 1, 'x')
		bound.Flags = locks.Bound
		sx.Do([]locks.Command{bound})
		sy.Do([]locks.Command{hourAcquireWithTicket("k", 2, 'y')})
		wantReplies(t, &x, "1 granted k")
		wantReplies(t, &y, "2 queued k")
		time.Sleep(100 * time.Millisecond)

		links[1].setPaused(true)
		nodes[0].Switchover("")
		synctest.Wait()
		links[0].setPaused(true) // Prepare got through, but Activate does not
		links[1].setPaused(false)
		synctest.Wait()
		if nodes[0].Active().Here {
			t.Fatal("n1 has not stepped down")
		}
		links[1].setPaused(true)
		nodes[0].Step(replica.LinkDown{Link: 1})
		nodes[0].Step(replica.DialFailed{Peer: 1, Refused: true})
		time.Sleep(3 * time.Second)
		if !nodes[0].Active().Here {
			t.Fatal("n1 is not active again")
		}
		wantReplies(t, &x, "0 moved ")
		wantReplies(t, &y, "2 moved k", "0 moved ")
	})
}

// While the active node is frozen for a switchover, Do and Close block. They run in order when the
// switchover fails.
func TestRequestsWaitThroughAFreeze(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var x, y recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y)
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour)})
		x.takeLines()
		links[0].setPaused(true) // Prepare does not get through
		if got := nodes[0].Switchover(""); got != node.SwitchoverBegun {
			t.Fatalf("hand-off: %d", got)
		}
		begin := time.Now()
		var done [2]time.Duration
		var wg sync.WaitGroup
		wg.Go(func() {
			sy.Do([]locks.Command{acquireCommand("k", 2, time.Hour)})
			done[0] = time.Since(begin)
			sy.Close()
			done[1] = time.Since(begin)
		})
		time.Sleep(50 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &y)
		wg.Wait()
		wantReplies(t, &y, "2 queued k")
		if done[0] < 400*time.Millisecond || done[1] > 600*time.Millisecond {
			t.Errorf("the acquire was done after %v, the close after %v; the freeze is half a second", done[0], done[1])
		}
		if st := nodes[0].Status().Stats; st.Waiters != 0 || st.Held != 1 {
			t.Errorf("left over: %+v", st)
		}
		links[0].setPaused(false)
		sx.Close()
	})
}

// A session closes while a release is parked ahead of it, so it is granted the key when the freeze
// ends. The grant cannot be delivered, and the key passes straight to the next waiter.
func TestGrantToClosingSessionPassesToNextWaiter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var x, y, z recordingSink
		sx, sy, sz := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y), nodes[0].Open(locks.Origin{}, &z)
		defer sx.Close()
		defer sz.Close()
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour)})
		token := x.lastGrantToken(t)
		sy.Do([]locks.Command{acquireCommand("k", 2, time.Hour)})
		sz.Do([]locks.Command{acquireCommand("k", 3, time.Hour)})
		x.takeLines()
		z.takeLines()
		links[0].setPaused(true)
		nodes[0].Switchover("")
		var wg sync.WaitGroup
		wg.Go(func() { sx.Do([]locks.Command{{Op: locks.OpRelease, Ref: 4, Key: []byte("k"), Token: token}}) })
		synctest.Wait()
		wg.Go(sy.Close)
		synctest.Wait()
		wantReplies(t, &x)
		wg.Wait() // the freeze ends because Prepare did not get through
		synctest.Wait()
		wantReplies(t, &x, "4 released k")
		wantReplies(t, &z, "3 granted k")
		links[0].setPaused(false)
	})
}

// If the process stalls while replicating a grant, the reply has the lease that remains after the
// stall.
func TestStallIsSubtractedFromLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var x recordingSink
		sx := nodes[0].Open(locks.Origin{}, &x)
		defer sx.Close()
		links[0].nextStall.Store(int64(400 * time.Millisecond))
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Second)})
		if len(x.replies) != 1 || x.replies[0].Lease != 600*time.Millisecond {
			t.Errorf("told %+v, want a grant with 600 ms left of its lease", x.replies)
		}
	})
}

func TestAckModeGatesReplies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, func(m *replica.Config) { m.Ack = true })
		var x, y recordingSink
		sx, sy := nodes[0].Open(locks.Origin{}, &x), nodes[0].Open(locks.Origin{}, &y)
		defer sy.Close()
		links[0].setPaused(true)
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour), acquireCommand("other", 2, time.Hour)})
		sy.Do([]locks.Command{acquireCommand("k", 3, time.Hour)})
		wantReplies(t, &x)
		wantReplies(t, &y)
		time.Sleep(200 * time.Millisecond)
		links[0].setPaused(false)
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &x, "1 granted k", "2 granted other")
		wantReplies(t, &y, "3 queued k")

		// A grant is withdrawn if its session closes before the reply leaves the gate.
		links[0].setPaused(true)
		sx.Do([]locks.Command{acquireCommand("third", 4, time.Hour)})
		sx.Close()
		links[0].setPaused(false)
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &x)
		sy.Do([]locks.Command{acquireCommand("third", 5, time.Hour)})
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &y, "5 granted third")
	})
}

// startPairWithGatedGrant starts a pair in ack mode and acquires a lock on n1. The link is paused,
// so the reply waits at the gate.
func startPairWithGatedGrant(t *testing.T) ([2]*node.Node, [2]*fakeLink, *node.Session, *recordingSink) {
	nodes, links := startPair(t, func(m *replica.Config) { m.Ack = true })
	var x recordingSink
	sx := nodes[0].Open(locks.Origin{}, &x)
	links[0].setPaused(true)
	sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour)})
	return nodes, links, sx, &x
}

// Finish delivers the gated replies to a client that may still read, even if they have become
// "moved".
func TestFinishDeliversGatedReplies(t *testing.T) {
	for reply, leave := range map[string]bool{"1 granted k": false, "1 moved k": true} {
		inBubble(t, func(t *testing.T) {
			nodes, links, sx, x := startPairWithGatedGrant(t)
			var wg sync.WaitGroup
			wg.Go(func() { sx.Finish(t.Context()) })
			synctest.Wait()
			wantReplies(t, x)
			if leave { // no switchover is possible, because the link to n2 is paused
				if err := nodes[0].Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			links[0].setPaused(false)
			wg.Wait()
			wantReplies(t, x, reply)
		})
	}
}

// A client that closes long after its request gets no reply, and its grant is withdrawn.
func TestLateFinishWithdrawsGatedGrant(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links, sx, x := startPairWithGatedGrant(t)
		time.Sleep(500 * time.Millisecond)
		sx.Finish(t.Context())
		links[0].setPaused(false)
		synctest.Wait()
		wantReplies(t, x)
		if held := nodes[0].Status().Stats.Held; held != 0 {
			t.Errorf("%d keys are held for nobody", held)
		}
	})
}

// In ack mode, an active node that has lost its last standby replies without acknowledgement.
func TestAckModeRepliesAfterLosingLastStandby(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, func(m *replica.Config) { m.Ack = true })
		var x recordingSink
		sx := nodes[0].Open(locks.Origin{}, &x)
		defer sx.Close()
		links[0].setPaused(true)
		links[1].setPaused(true)
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Hour)})
		time.Sleep(500 * time.Millisecond)
		synctest.Wait()
		wantReplies(t, &x)
		time.Sleep(time.Second)
		synctest.Wait()
		wantReplies(t, &x, "1 granted k")
	})
}

func TestLeaveRedirectsAllSessions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, _ := startPair(t, nil)
		var x recordingSink
		sx := nodes[0].Open(locks.Origin{}, &x)
		defer sx.Close()
		if err := nodes[0].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantReplies(t, &x, "0 moved ")
		sx.Do([]locks.Command{acquireCommand("k", 1, 0)})
		wantReplies(t, &x, "1 moved k")
		synctest.Wait() // n2 publishes its role after it has sent it
		if !nodes[1].Active().Here || !nodes[0].Exited() {
			t.Error("n2 is not active, or n1 has not left")
		}

		// The last node has no other node to redirect its clients to.
		var y recordingSink
		sy := nodes[1].Open(locks.Origin{}, &y)
		defer sy.Close()
		if err := nodes[1].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		sy.Do([]locks.Command{acquireCommand("k", 2, 0)})
		wantReplies(t, &y, "0 moved ", "2 moved k")
		if a := nodes[1].Active(); a.Name != "" {
			t.Errorf("it still names %+v", a)
		}
	})
}

// blockingSink is a recordingSink that counts the calls of Blocking.
type blockingSink struct {
	recordingSink
	blocked atomic.Int32
}

func (s *blockingSink) Blocking() { s.blocked.Add(1) }

func TestSinkLearnsThatItsSessionWaitsForAFreeze(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, links := startPair(t, nil)
		var sink blockingSink
		s := nodes[0].Open(locks.Origin{}, &sink)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("a", 1, time.Hour)})
		links[0].setPaused(true)
		defer links[0].setPaused(false)
		nodes[0].Switchover("")
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { s.Do([]locks.Command{acquireCommand("b", 2, time.Hour)}) })
		if synctest.Wait(); sink.blocked.Load() != 1 {
			t.Errorf("Blocking was called %d times, want once", sink.blocked.Load())
		}
	})
}
