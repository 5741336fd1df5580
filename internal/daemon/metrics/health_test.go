package metrics_test

import (
	"errors"
	"testing"
	"time"
)

// A standby's journal failure shows for as long as it lasts, in its metrics and at the active node.
func TestJournalFailureOfAStandby(t *testing.T) {
	p := newNodePair(t)
	for _, err := range []error{nil, errors.New("a write is blocked"), nil} {
		p.nodes[1].OnJournalError(err)
		p.run(time.Second)
		active, standby := p.nodes[0].scrape(t), p.nodes[1].scrape(t)
		if active["journal_failing"] != 0 || (standby["journal_failing"] == 1) != (err != nil) || standby["ready"] != 1 {
			t.Errorf("after %v: journal_failing is %v and %v, ready %v", err, active["journal_failing"], standby["journal_failing"], standby["ready"])
		}
		_, cluster := p.nodes[0].Observe()
		if got := cluster.Health().String(); (got == "Degraded: n2 can't write its journal.") != (err != nil) {
			t.Errorf("after %v, the active node says %q", err, got)
		}
	}
}

func TestADrainingNodeServesButIsNotReady(t *testing.T) {
	p := newNodePair(t)
	p.nodes[0].SetStopping()
	p.nodes[1].SetStopping()
	for i, serving := range []float64{1, 0} {
		got := p.nodes[i].scrape(t)
		if ready, exported := got["ready"]; got["serving"] != serving || ready != 0 || !exported {
			t.Errorf("node %d: serving %v, ready %v", i, got["serving"], ready)
		}
	}
}
