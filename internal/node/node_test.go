package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// recordingSink is a node.Sink that records its replies and counts its flushes.
type recordingSink struct {
	mu      sync.Mutex
	replies []locks.Reply
	flushes int
}

func (b *recordingSink) Push(r *locks.Reply) {
	b.mu.Lock()
	defer b.mu.Unlock()
	clone := *r
	clone.Key = append([]byte(nil), r.Key...)
	b.replies = append(b.replies, clone)
}

func (b *recordingSink) Flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushes++
}

// takeLines returns the recorded replies, one line each, and clears them.
func (b *recordingSink) takeLines() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var lines []string
	for _, r := range b.replies {
		lines = append(lines, fmt.Sprintf("%d %s %s", r.Ref, r.Code, r.Key))
	}
	b.replies = nil
	return lines
}

func (b *recordingSink) lastGrantToken(t *testing.T) locks.Token {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.replies) == 0 || b.replies[len(b.replies)-1].Code != locks.Granted {
		t.Fatalf("no grant at the end of %v", b.replies)
	}
	return b.replies[len(b.replies)-1].Token
}

func wantReplies(t *testing.T, b *recordingSink, lines ...string) {
	t.Helper()
	if got := b.takeLines(); fmt.Sprint(got) != fmt.Sprint(lines) {
		t.Errorf("got replies %q, want %q", got, lines)
	}
}

func startNode(t *testing.T, change func(*node.Config)) *node.Node {
	t.Helper()
	cfg := node.Config{Name: "n1", Table: locks.DefaultConfig()}
	if change != nil {
		change(&cfg)
	}
	n, err := node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); n.Run(ctx) }()
	t.Cleanup(func() { stop(); <-ended })
	return n
}

// inBubble runs f in a synctest bubble whose fake clock is advanced into the token clock's range.
func inBubble(t *testing.T, f func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		f(t)
	})
}

func acquireCommand(key string, ref uint64, lease time.Duration) locks.Command {
	return locks.Command{Op: locks.OpAcquire, Ref: ref, Key: []byte(key), Lease: lease}
}

func TestTimerGrantsToWaiterAtLeaseExpiry(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var x, y recordingSink
		sx, sy := n.Open(locks.Origin{Owner: "x"}, &x), n.Open(locks.Origin{Owner: "y"}, &y)
		defer sx.Close()
		defer sy.Close()
		sx.Do([]locks.Command{acquireCommand("k", 1, 10*time.Second)})
		wantReplies(t, &x, "1 granted k")
		sy.Do([]locks.Command{acquireCommand("k", 2, 10*time.Second)})
		wantReplies(t, &y, "2 queued k")
		time.Sleep(10*time.Second - time.Nanosecond)
		synctest.Wait()
		wantReplies(t, &y)
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		wantReplies(t, &x, "0 lost k")
		wantReplies(t, &y, "2 granted k")
		if x.flushes != 1 || y.flushes != 1 {
			t.Errorf("flushed %d and %d times, want once each", x.flushes, y.flushes)
		}
	})
}

func TestTimerNoticesAnEarlierDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var x recordingSink
		s := n.Open(locks.Origin{}, &x)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("long", 1, time.Hour)})
		synctest.Wait()
		s.Do([]locks.Command{acquireCommand("short", 2, time.Second)})
		x.takeLines()
		time.Sleep(time.Second)
		synctest.Wait()
		wantReplies(t, &x, "0 lost short")
	})
}

func TestBatchFlushesOthersOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var x, y recordingSink
		sx, sy := n.Open(locks.Origin{}, &x), n.Open(locks.Origin{}, &y)
		defer sx.Close()
		defer sy.Close()
		sx.Do([]locks.Command{acquireCommand("a", 1, 0)})
		a := x.lastGrantToken(t)
		sx.Do([]locks.Command{acquireCommand("b", 2, 0)})
		b := x.lastGrantToken(t)
		x.takeLines()
		sy.Do([]locks.Command{acquireCommand("a", 3, 0), acquireCommand("b", 4, 0)})
		y.takeLines()
		sx.Do([]locks.Command{
			{Op: locks.OpRelease, Ref: 5, Key: []byte("a"), Token: a},
			{Op: locks.OpRelease, Ref: 6, Key: []byte("b"), Token: b},
		})
		wantReplies(t, &x, "5 released a", "6 released b")
		wantReplies(t, &y, "3 granted a", "4 granted b")
		if x.flushes != 0 || y.flushes != 1 {
			t.Errorf("flushed %d and %d times, want its own sink never and the other once", x.flushes, y.flushes)
		}
	})
}

func TestCloseRemovesWaitersWithoutReplies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var x, y, z recordingSink
		sx, sy, sz := n.Open(locks.Origin{}, &x), n.Open(locks.Origin{}, &y), n.Open(locks.Origin{}, &z)
		defer sx.Close()
		defer sz.Close()
		sx.Do([]locks.Command{acquireCommand("k", 1, time.Second)})
		for ref := range uint64(2000) { // more waiters than one detach chunk removes
			sy.Do([]locks.Command{acquireCommand("k", ref+1, 0)})
		}
		sz.Do([]locks.Command{acquireCommand("k", 9, 0)})
		x.takeLines()
		y.takeLines()
		z.takeLines()
		sy.Close()
		if st := n.Status().Stats; st.Waiters != 1 {
			t.Errorf("%d waiters after the close, want 1", st.Waiters)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		wantReplies(t, &y)
		wantReplies(t, &z, "9 granted k")
	})
}

func TestUndeliveredGrantPassesToNextWaiterAfterClose(t *testing.T) {
	for _, flags := range []locks.Flags{0, locks.Bound} {
		inBubble(t, func(t *testing.T) {
			n := startNode(t, nil)
			var x, y recordingSink
			sx, sy := n.Open(locks.Origin{}, &x), n.Open(locks.Origin{}, &y)
			defer sy.Close()
			c := acquireCommand("k", 1, time.Hour)
			c.Flags = flags
			sx.Do([]locks.Command{c})
			token := x.lastGrantToken(t)
			sy.Do([]locks.Command{acquireCommand("k", 2, time.Hour)})
			y.takeLines()
			sx.Close()
			sx.Undelivered([]byte("k"), token)
			wantReplies(t, &y, "2 granted k")
		})
	}
}

func TestSessionIDsAreNeverReused(t *testing.T) {
	n := startNode(t, func(c *node.Config) { c.Table.Rank = 5 })
	seen := map[locks.Session]bool{}
	for range 1000 {
		s := n.Open(locks.Origin{}, &recordingSink{})
		if seen[s.ID()] || s.ID()>>61 != 5 {
			t.Fatalf("session %#x: seen before, or not of rank 5", s.ID())
		}
		seen[s.ID()] = true
		s.Close()
	}
	if st := n.Status(); st.Sessions != 0 {
		t.Errorf("%d sessions are left", st.Sessions)
	}
}

func TestTokensStartAboveTheMark(t *testing.T) {
	mark := locks.Token(1) << 52
	n := startNode(t, func(c *node.Config) { c.TokenMark = mark })
	var x recordingSink
	s := n.Open(locks.Origin{}, &x)
	defer s.Close()
	s.Do([]locks.Command{acquireCommand("k", 1, 0)})
	epoch := n.Status().Epoch
	if token := x.lastGrantToken(t); epoch <= mark || token <= epoch {
		t.Errorf("mark %d, epoch %d, first token %d: they do not go up", mark, epoch, token)
	}
	if ahead := n.MarkAhead(time.Second); ahead <= x.lastGrantToken(t)+8*1_000_000 {
		t.Errorf("the mark for a second ahead is %d, the last token %d", ahead, x.lastGrantToken(t))
	}
}

// After a process pause the clock is past the stored high-water mark. Tokens stay below the mark
// until a new one is stored.
func TestTokensStayBelowTheMark(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var x recordingSink
		s := n.Open(locks.Origin{}, &x)
		defer s.Close()
		taken := uint64(0)
		take := func() locks.Token {
			taken++
			s.Do([]locks.Command{acquireCommand(fmt.Sprint("k", taken), taken, 0)})
			return x.lastGrantToken(t)
		}
		mark := n.MarkAhead(2 * time.Second)
		n.MarkStored(mark)
		before := take()
		time.Sleep(time.Minute)
		woken, next := take(), take()
		if woken <= before || next != woken+8 || next >= mark {
			t.Errorf("tokens %d, after a minute %d and %d, with the mark at %d", before, woken, next, mark)
		}
		for _, kept := range []locks.Token{n.MarkAhead(2 * time.Second), 0} {
			n.MarkStored(kept)
			if got := take(); got < mark {
				t.Errorf("token %d does not follow the clock after a mark was kept at %d", got, kept)
			}
			time.Sleep(time.Minute)
			mark += locks.Token(time.Minute/time.Microsecond) * 2 * 8
		}
	})
}

// A scan of a table of many chunks visits each row exactly once, with the right contents.
func TestRowsVisitsEachKeyOnce(t *testing.T) {
	n := startNode(t, nil)
	var x recordingSink
	s := n.Open(locks.Origin{Owner: "o"}, &x)
	defer s.Close()
	const keys = 100_000
	want := map[string]bool{}
	for i := range keys {
		key := fmt.Sprintf("key-%05d", i)
		want[key] = true
		s.Do([]locks.Command{acquireCommand(key, 1, time.Hour)})
	}
	n.Rows().Each(true, func(g *locks.KeySummary) {
		if r := g.CopyRow(); !want[r.Key] || r.Owner != "o" || r.Holders != 1 {
			t.Fatalf("got %+v, again or never held", r)
		}
		delete(want, string(g.Key))
	})
	if len(want) > 0 {
		t.Errorf("%d rows are not shown", len(want))
	}
}

// Under load from many goroutines, a key never has two holders and its tokens only rise.
func TestConcurrentSessionsKeepMutualExclusion(t *testing.T) {
	n := startNode(t, nil)
	const clients, rounds, keys = 16, 300, 3
	var mu sync.Mutex
	holders, last := map[string]int{}, map[string]locks.Token{}
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			got := make(chan locks.Reply, 4)
			s := n.Open(locks.Origin{}, sinkFunc(func(r *locks.Reply) {
				if r.Code != locks.Queued {
					got <- *r
				}
			}))
			defer s.Close()
			for j := range rounds {
				key := fmt.Sprint("key", (i+j)%keys)
				s.Do([]locks.Command{acquireCommand(key, 1, time.Minute)})
				r := <-got
				mu.Lock()
				holders[key]++
				if holders[key] != 1 || r.Token <= last[key] {
					t.Errorf("%s: %d holders, token %d after %d", key, holders[key], r.Token, last[key])
				}
				last[key] = r.Token
				holders[key]--
				mu.Unlock()
				s.Do([]locks.Command{{Op: locks.OpRelease, Ref: 2, Key: []byte(key), Token: r.Token}})
				if r := <-got; r.Code != locks.Released {
					t.Errorf("release of %s: %v", key, r.Code)
				}
			}
		})
	}
	wg.Wait()
	if st := n.Status().Stats; st.Keys != 0 || st.Held != 0 || st.Waiters != 0 {
		t.Errorf("left over: %+v", st)
	}
}

type sinkFunc func(*locks.Reply)

func (f sinkFunc) Push(r *locks.Reply) { f(r) }

func TestNewRejectsClockOutsideTokenRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // a bubble starts in the year 2000
		_, err := node.New(node.Config{Table: locks.DefaultConfig()})
		if err == nil {
			t.Fatal("a clock in the year 2000 was accepted")
		}
		t.Log(err)
	})
}
