package node_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// memJournal is an in-memory node.Journal. Its entries count as fsynced when the test calls
// Node.OnDurable.
type memJournal struct {
	mu            sync.Mutex
	entries       []memJournalEntry
	invalidations int
	slowestCall   time.Duration // reported once
}

type memJournalEntry struct {
	now      replica.Time
	position replica.Position
	data     []byte
}

func (j *memJournal) Replay(each func(replica.Time, replica.Position, []byte) error) error {
	for _, e := range j.copyEntries() {
		if err := each(e.now, e.position, e.data); err != nil {
			return err
		}
	}
	return nil
}

func (j *memJournal) Append(now replica.Time, at replica.Position, head, run []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, memJournalEntry{now, at, slices.Concat(head, run)})
}

func (j *memJournal) AppendChunk(now replica.Time, at replica.Position, head, run []byte, first, last bool) {
	if first {
		j.mu.Lock()
		j.entries = nil
		j.mu.Unlock()
	}
	j.Append(now, at, head, run)
}

func (j *memJournal) SetLastNode(bool) {}

func (j *memJournal) SetAwaitsStandby(bool) {}

func (j *memJournal) SlowestCall() time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	slowest := j.slowestCall
	j.slowestCall = 0
	return slowest
}

func (j *memJournal) Invalidate() { j.invalidations++ }

// copyEntries is how a test reads the entries, because the node's timer may append at any time.
func (j *memJournal) copyEntries() []memJournalEntry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.entries)
}

// lastPosition returns the position of the last entry.
func (j *memJournal) lastPosition() replica.Position {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.entries[len(j.entries)-1].position
}

func acquireWithTicket(key string, ref uint64, ticket byte) locks.Command {
	c := acquireCommand(key, ref, time.Minute)
	c.Ticket = locks.Ticket{ticket}
	return c
}

// Replies are sent in order, each once the journal has fsynced its events.
func TestRepliesWaitForTheJournal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
		var x recordingSink
		s := n.Open(locks.Origin{Owner: "x"}, &x)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("a", 1, time.Minute)})
		first := j.lastPosition()
		s.Do([]locks.Command{acquireCommand("b", 2, time.Minute)})
		wantReplies(t, &x)
		n.OnDurable(first)
		wantReplies(t, &x, "1 granted a")
		n.OnDurable(j.lastPosition())
		wantReplies(t, &x, "2 granted b")
		n.OnDurable(j.lastPosition())
	})
}

// A single node keeps serving from a slow disk, names it, and writes until it knows that it has recovered.
func TestSlowDiskOfASingleNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
		expect := func(want node.DiskHealth) {
			t.Helper()
			if got := n.Members()[0].Disk; got != want || !n.Active().Here {
				t.Fatalf("the disk is %q, want %q; active: %v", got, want, n.Active().Here)
			}
		}
		time.Sleep(time.Minute)
		n.OnDurable(j.lastPosition())
		expect(node.DiskOK)

		j.slowestCall = 2 * time.Second
		entries := len(j.copyEntries())
		n.OnDurable(j.lastPosition())
		time.Sleep(9 * time.Second)
		expect(node.DiskSlow)
		time.Sleep(time.Minute)
		expect(node.DiskOK)
		if probes := len(j.copyEntries()) - entries; probes != 9 {
			t.Errorf("%d probes, want one per second while the disk counts as slow", probes)
		}
	})
}

func TestSingleNodeNamesADiskThatHangs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
		n.OnDurable(j.lastPosition())
		time.Sleep(time.Minute)
		j.slowestCall = 2 * time.Second
		n.Open(locks.Origin{}, new(recordingSink)).Do([]locks.Command{acquireWithTicket("a", 1, 1)})
		time.Sleep(time.Second)
		if got := n.Members()[0].Disk; got != node.DiskSlow {
			t.Errorf("the disk is %q while a write hangs", got)
		}
	})
}

// A node whose journal fails answers every client with "moved", keeps its state, and serves from it
// again after recovery.
func TestJournalFailsAndRecovers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(memJournal)
		n := startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true })
		var x, y recordingSink
		sx, sy := n.Open(locks.Origin{Owner: "x"}, &x), n.Open(locks.Origin{Owner: "y"}, &y)
		sx.Do([]locks.Command{acquireWithTicket("a", 1, 1)})
		n.OnDurable(j.lastPosition())
		token := x.lastGrantToken(t)
		x.takeLines()
		sy.Do([]locks.Command{acquireWithTicket("a", 2, 2), acquireWithTicket("b", 3, 3)})
		n.OnJournalError(errors.New("no space"))
		wantReplies(t, &x, "0 moved ")
		wantReplies(t, &y, "3 moved b", "2 moved a", "0 moved ")
		sx.Do([]locks.Command{{Op: locks.OpExtend, Ref: 4, Key: []byte("a"), Token: token}})
		wantReplies(t, &x, "4 moved a")
		if a := n.Active(); a.Name != "" || a.Problem != "it can't write its journal: no space" {
			t.Errorf("the active is said to be %+v", a)
		}
		n.OnJournalError(nil)
		sx.Do([]locks.Command{{Op: locks.OpExtend, Ref: 5, Key: []byte("a"), Token: token}})
		again := acquireWithTicket("b", 6, 3)
		again.Flags = locks.Retry
		sy.Do([]locks.Command{again})
		n.OnDurable(j.lastPosition())
		wantReplies(t, &x, "5 extended a")
		wantReplies(t, &y, "6 granted b")
		sx.Close()
		sy.Close()
	})
}

// A node that starts from a journal restores holders with their tokens and waiters with their
// tickets. Leases keep running during the downtime.
func TestStateSurvivesRestart(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		t.Run(fmt.Sprint("compacted ", compacted), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				j := new(memJournal)
				first := startNode(t, func(c *node.Config) { c.Journal = j })
				for more := first.CaptureChunk(true); more && len(j.copyEntries()) < 1; {
					more = first.CaptureChunk(false)
				}
				var x, y recordingSink
				sx, sy := first.Open(locks.Origin{Owner: "x"}, &x), first.Open(locks.Origin{Owner: "y"}, &y)
				sx.Do([]locks.Command{acquireWithTicket("a", 1, 1)})
				token := x.lastGrantToken(t)
				sy.Do([]locks.Command{acquireWithTicket("a", 2, 2), {Op: locks.OpAcquire, Ref: 3, Key: []byte("many"), Slots: 3, Lease: time.Minute}})
				if compacted {
					first.CaptureChunk(true)
				}
				sum := tableChecksum(first)

				// Restart twenty seconds later, on a clock that continues the old one.
				file := &memJournal{entries: j.copyEntries()}
				last := locks.Time(0)
				for _, e := range file.entries {
					last = max(last, locks.Time(e.now))
				}
				next := startNode(t, func(c *node.Config) {
					c.Journal, c.Clock = file, node.SystemClock(last.Add(20*time.Second))
				})
				if got := tableChecksum(next); got != sum {
					t.Errorf("the state's hash is %x, and was %x", got, sum)
				}
				v, _, _ := next.View([]byte("a"), 10, 10)
				if len(v.Holders) != 1 || v.Holders[0].Token != token || v.Holders[0].Lease != 40*time.Second || len(v.Waiters) != 1 {
					t.Errorf("after the restart a is %+v", v)
				}
				if next.Status().Epoch <= token {
					t.Errorf("the new epoch %d is not above token %d", next.Status().Epoch, token)
				}
				var z recordingSink
				sz := next.Open(locks.Origin{Owner: "y"}, &z)
				again := acquireWithTicket("a", 4, 2)
				again.Flags = locks.Retry
				sz.Do([]locks.Command{again, {Op: locks.OpRelease, Ref: 5, Key: []byte("a"), Token: token}})
				wantReplies(t, &z, "4 queued a", "5 released a", "4 granted a")
				for _, s := range []*node.Session{sx, sy, sz} {
					s.Close()
				}
				synctest.Wait()
			})
		})
	}
}

func tableChecksum(n *node.Node) (sum uint64) {
	n.Inspect(func(_ *replica.Machine, t *locks.Table) { sum = t.Sum() })
	return sum
}

// FuzzRestore checks that arbitrary journal entries cannot corrupt the table, even if their
// checksums are valid.
func FuzzRestore(f *testing.F) {
	j := new(memJournal)
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), Journal: j})
	if err != nil {
		f.Fatal(err)
	}
	var x recordingSink
	s := n.Open(locks.Origin{Owner: "x"}, &x)
	s.Do([]locks.Command{acquireWithTicket("a", 1, 1), acquireWithTicket("a", 2, 2), acquireCommand("b", 3, time.Minute)})
	n.CaptureChunk(true)
	for _, e := range j.copyEntries() {
		f.Add(uint64(e.position.Epoch), uint64(e.position.Seq), e.data)
	}
	f.Fuzz(func(t *testing.T, epoch, seq uint64, text []byte) {
		at := replica.Position{Epoch: replica.Epoch(epoch), Seq: replica.Seq(seq)}
		n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), Journal: &memJournal{entries: []memJournalEntry{{1, at, text}}}})
		if err != nil {
			return
		}
		n.Inspect(func(_ *replica.Machine, table *locks.Table) {
			if err := table.Check(); err != nil {
				t.Error(err)
			}
		})
	})
}
