package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/codec"
	"holdfast/internal/node/history"
	"holdfast/internal/replica"
)

func encodeEntry(events ...locks.Event) []byte {
	return slices.Concat(codec.SameLineage, new(codec.Encoder).Encode(events))
}

func TestUnreadableJournalEntriesAreRefused(t *testing.T) {
	valid := replica.Position{Epoch: 8, Seq: 1}
	version := func(v locks.Version) locks.Event { return locks.Event{Kind: locks.EventVersion, Index: uint64(v)} }
	for name, c := range map[string]struct {
		at    replica.Position
		entry []byte
		want  string
	}{
		"a valid entry":    {valid, encodeEntry(version(1)), ""},
		"the epoch":        {replica.Position{Epoch: replica.MaxPeerValue, Seq: 1}, encodeEntry(), "position out of range"},
		"the sequence":     {replica.Position{Epoch: 8, Seq: replica.MaxPeerValue}, encodeEntry(), "position out of range"},
		"the header":       {valid, []byte{2}, "a lineage that is cut short"},
		"an unknown event": {valid, encodeEntry(locks.Event{Kind: 31}), "1 events that this version does not know"},
		"a held version":   {valid, encodeEntry(version(2), version(1)), "HOLDFAST_MAX_CLUSTER_VERSION is 1"},
		"a later version":  {valid, encodeEntry(version(locks.MaxVersion + 1)), "run a newer release"},
	} {
		j := &memJournal{entries: []memJournalEntry{{1, c.at, c.entry}}}
		_, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), Journal: j, MaxClusterVersion: new(locks.Version(1))})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v; want %q", name, err, c.want)
		}
	}
}

// A restarted node's tokens are above everything that its journal names, even if the clock is behind.
func TestRestartStaysAboveTheJournal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		future := startNode(t, nil).Status().Epoch + 3600*tokensPerSecond
		for name, entry := range map[string]memJournalEntry{
			"an epoch": {1, replica.Position{Epoch: replica.Epoch(future), Seq: 1}, encodeEntry()},
			"a grant":  {1, replica.Position{Epoch: 8, Seq: 1}, encodeEntry(locks.Event{Kind: locks.EventGrant, Key: []byte("k"), Token: future, Slots: 1, Origin: &locks.Origin{}})},
		} {
			n, _ := startMember(t, 0, nil, func(c *node.Config) { c.Journal = &memJournal{entries: []memJournalEntry{entry}} })
			n.Inspect(func(m *replica.Machine, _ *locks.Table) {
				if m.Position() != entry.position || locks.Token(m.Highest()) < future {
					t.Errorf("%s: position %v and highest token %d; want %v and %d", name, m.Position(), m.Highest(), entry.position, future)
				}
			})
		}
	})
}

func TestHistoryIsRestoredFromTheJournal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start := func(j *memJournal) *node.Node {
			return startNode(t, func(c *node.Config) { c.Journal, c.HistoryBytes = j, 16<<20 })
		}
		j, x := new(memJournal), new(recordingSink)
		s := start(j).Open(locks.Origin{Owner: "x"}, x)
		defer s.Close()
		s.Do([]locks.Command{acquireCommand("a", 1, time.Minute)})
		s.Do([]locks.Command{{Op: locks.OpRelease, Ref: 2, Key: []byte("a"), Token: x.lastGrantToken(t)}})
		if records, _ := start(&memJournal{entries: j.copyEntries()}).History().Find(history.Query{Limit: 10}); len(records) != 1 {
			t.Errorf("the history has %v", records)
		}
	})
}
