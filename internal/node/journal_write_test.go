package node_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/codec"
	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

func lineageOf(n *node.Node) (l replica.Lineage) {
	n.Inspect(func(m *replica.Machine, _ *locks.Table) { l = m.Lineage() })
	return l
}

// lineageHeaders counts the entries of a journal that state the lineage.
func (j *memJournal) lineageHeaders() (count int) {
	for _, e := range j.copyEntries() {
		if _, known, _, _ := codec.ReadHeader(e.data); known {
			count++
		}
	}
	return count
}

// Both nodes of a pair write the lineage when it changes and at the start of a snapshot, and otherwise
// nothing but events. A restart finds it.
func TestJournalKeepsTheLineage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, journals := startJournaledPair(t, nil, false)
		for _, n := range nodes { // each switchover adds an epoch
			n.Switchover("")
			time.Sleep(time.Second)
			synctest.Wait()
		}
		s := nodes[0].Open(locks.Origin{Owner: "x"}, new(recordingSink))
		defer s.Close()
		for round, key := range []string{"before a snapshot", "after one"} {
			entries, headers := len(journals[0].copyEntries()), journals[0].lineageHeaders()
			s.Do([]locks.Command{acquireCommand(key, 1, time.Minute)})
			time.Sleep(time.Second)
			synctest.Wait()
			if j := journals[0]; len(j.copyEntries()) != entries+1 || j.lineageHeaders() != headers {
				t.Errorf("%s: a grant adds %d entries, %d with the lineage", key, len(j.copyEntries())-entries, j.lineageHeaders()-headers)
			}
			for i, n := range nodes {
				restarted, _ := startMember(t, replica.Rank(i), nil, func(c *node.Config) { c.Journal = &memJournal{entries: journals[i].copyEntries()} })
				if got, want := lineageOf(restarted), lineageOf(n); len(want) == 0 || !slices.Equal(got, want) {
					t.Errorf("%s, n%d restarts with the lineage %v; want %v", key, i+1, got, want)
				}
				if round == 0 {
					n.CaptureChunk(true)
				}
			}
		}
	})
}

func startJournaledPair(t *testing.T, change func(*replica.Config), journalFirst bool) (nodes [2]*node.Node, journals [2]*memJournal) {
	var links [2]*fakeLink
	for i := range nodes {
		journals[i] = new(memJournal)
		nodes[i], links[i] = startMember(t, replica.Rank(i), change, func(c *node.Config) { c.Journal, c.JournalFirst = journals[i], journalFirst })
		if nodes[i].CaptureChunk(true) || len(journals[i].copyEntries()) > 0 {
			t.Error("a node without a state writes to its journal")
		}
	}
	connectPair(t, nodes, links)
	return nodes, journals
}

func TestCopiedStateInvalidatesTheJournalOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, journals := startJournaledPair(t, nil, false)
		for i, n := range nodes {
			n.Inspect(func(m *replica.Machine, _ *locks.Table) {
				if got := journals[i].invalidations; got != int(m.Replacements()) || i == 1 && got == 0 {
					t.Errorf("n%d: %d invalidations for %d replacements", i+1, got, m.Replacements())
				}
			})
		}
	})
}

// chunkRecorder is a memJournal that also records the flags of each chunk.
type chunkRecorder struct {
	memJournal
	flags [][2]bool // first, last
}

func (j *chunkRecorder) AppendChunk(now replica.Time, at replica.Position, head, run []byte, first, last bool) {
	j.flags = append(j.flags, [2]bool{first, last})
	j.memJournal.AppendChunk(now, at, head, run, first, last)
}

// A snapshot continues from chunk to chunk, and starts over when it is asked for its first.
func TestSnapshotInChunks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		j := new(chunkRecorder)
		n := startNode(t, func(c *node.Config) { c.Journal = j })
		s := n.Open(locks.Origin{Owner: "x"}, new(recordingSink))
		defer s.Close()
		for i := range 700 {
			s.Do([]locks.Command{acquireCommand(strings.Repeat("k", 1+i%100)+string(rune('0'+i/100)), 1, time.Minute)})
		}
		for _, first := range []bool{true, true, false} {
			if !n.CaptureChunk(first) {
				t.Fatal("a complete state is refused")
			}
		}
		if want := [][2]bool{{true, false}, {true, false}, {false, true}}; !slices.Equal(j.flags, want) {
			t.Errorf("chunks %v; want %v", j.flags, want)
		}
		restarted := startNode(t, func(c *node.Config) { c.Journal = &memJournal{entries: j.copyEntries()} })
		if tableChecksum(restarted) != tableChecksum(n) {
			t.Error("the snapshot restores another state")
		}
	})
}

// With ack replication and JournalFirst, a reply waits for the journals of both nodes.
func TestStandbyAcknowledgesWhatIsDurable(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes, journals := startJournaledPair(t, func(c *replica.Config) { c.Ack = true }, true)
		sync := func(i int) {
			nodes[i].CaptureChunk(true)
			nodes[i].OnDurable(journals[i].lastPosition())
			time.Sleep(10 * time.Millisecond)
			synctest.Wait()
		}
		sync(0)
		sync(1)
		var x recordingSink
		s := nodes[0].Open(locks.Origin{Owner: "x"}, &x)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("a", 1, time.Minute)})
		sync(0)
		wantReplies(t, &x)
		sync(1)
		wantReplies(t, &x, "1 granted a")
	})
}

// Without JournalFirst, the node serves on while its journal fails.
func TestJournalErrorWithoutJournalFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startNode(t, func(c *node.Config) { c.Journal = new(memJournal) })
		var x recordingSink
		s := n.Open(locks.Origin{Owner: "x"}, &x)
		defer s.Close()
		n.OnJournalError(errors.New("no space"))
		s.Do([]locks.Command{acquireCommand("a", 1, time.Minute)})
		wantReplies(t, &x, "1 granted a")
	})
}

// Without JournalFirst nothing waits for an fsync, so the journal does not compete for the node's mutex.
func TestOnDurableWithoutJournalFirst(t *testing.T) {
	n := startNode(t, func(c *node.Config) { c.Journal = new(memJournal) })
	returned := make(chan struct{})
	n.Inspect(func(m *replica.Machine, _ *locks.Table) {
		at := m.Position()
		go func() { n.OnDurable(at); close(returned) }()
		select {
		case <-returned:
		case <-time.After(harness.Timeout):
			t.Error("OnDurable waits for the mutex")
		}
	})
	<-returned
}
