package node

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// recorder is a node as what its table tells of each event: it is encoded for
// the log then and there. To collect events first and to encode them at the end
// of a batch cost a third of a grant's and a release's time more.
type recorder Node

// Record is locks.Recorder's. It runs under the node's mutex.
func (r *recorder) Record(ev *locks.Event) {
	n := (*Node)(r)
	if n.streams {
		n.enc.Add(ev)
		if n.cfg.Observe != nil {
			kept := *ev
			kept.Key = slices.Clone(ev.Key)
			n.observed = append(n.observed, kept)
		}
	}
	n.feedEventLocked(ev)
}

// recorderLocked is nil where nobody needs the events.
func (n *Node) recorderLocked() locks.Recorder {
	if !n.streams && !n.feed.Watched() {
		return nil
	}
	return (*recorder)(n)
}

// takeRunLocked takes what was recorded since the last time, of which the first
// event has the position first, and gives it to the journal. The run is lent
// until the table is used again.
func (n *Node) takeRunLocked(now locks.Time, first replica.Position) (run []byte, count int) {
	run, count = n.enc.Bytes(), n.enc.Len()
	n.enc.Reset()
	n.journalLocked(now, replica.Position{Epoch: first.Epoch, Seq: first.Seq + replica.Seq(count) - 1}, run)
	if n.cfg.Observe != nil && len(n.observed) > 0 {
		n.cfg.Observe(first, n.observed)
		n.observed = nil
	}
	return run, count
}
