package node

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// eventRecorder is the node as the table's locks.Recorder. It encodes each event immediately:
// collecting events and encoding them at the end of the batch made a grant and release a third
// slower.
type eventRecorder Node

// Record implements locks.Recorder. It runs under the node's mutex.
func (r *eventRecorder) Record(ev *locks.Event) {
	n := (*Node)(r)
	if n.encodesEvents {
		n.pendingEvents.Add(ev)
		if n.cfg.Observe != nil {
			clone := *ev
			clone.Key = slices.Clone(ev.Key)
			n.observedEvents = append(n.observedEvents, clone)
		}
	}
	if n.pendingQueries > 0 {
		n.updateQueriesLocked(ev)
	}
	n.feedEventLocked(ev)
}

// recorderLocked returns the node's recorder, or nil if nothing needs the events.
func (n *Node) recorderLocked() locks.Recorder {
	if !n.encodesEvents && !n.feed.Watched() && n.pendingQueries == 0 {
		return nil
	}
	return (*eventRecorder)(n)
}

// takeEventsLocked returns the encoded events recorded since the last call, and appends them to the
// journal. first is the position of the first one. The bytes are valid until the table is used
// again.
func (n *Node) takeEventsLocked(now locks.Time, first replica.Position) (run []byte, count int) {
	run, count = n.pendingEvents.Bytes(), n.pendingEvents.Len()
	n.pendingEvents.Reset()
	n.appendJournalLocked(now, replica.Position{Epoch: first.Epoch, Seq: first.Seq + replica.Seq(count) - 1}, run)
	if n.cfg.Observe != nil && len(n.observedEvents) > 0 {
		n.cfg.Observe(first, n.observedEvents)
		n.observedEvents = nil
	}
	return run, count
}
