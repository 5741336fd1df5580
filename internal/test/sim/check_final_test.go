package sim

import (
	"testing"
	"time"

	"holdfast/internal/locks"
)

// A merge drops a remote grant whose lease is over, and records no end. The final check accepts a
// missing grant only if a final extension took effect and its lease is over.
func TestFinalCheckOfShortenedLease(t *testing.T) {
	for _, tc := range []struct {
		name                    string
		sent, applied, released bool // the final extension was sent, and applied; a release was sent after it
		elapsed                 time.Duration
		lost                    bool
	}{
		{name: "not shortened", elapsed: time.Second, lost: true},
		{name: "shortened without a request", applied: true, elapsed: time.Second, lost: true},
		{name: "final extension not applied", sent: true, elapsed: time.Second, lost: true},
		{name: "final lease still runs", sent: true, applied: true, elapsed: finalLease / 2, lost: true},
		{name: "final lease is over", sent: true, applied: true, elapsed: time.Second},
		{name: "final lease is over and a release was sent", sent: true, applied: true, released: true, elapsed: time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSimulation(1)
			w, c, p := s.world, s.checker, s.world.nodes[0]
			for _, p := range w.nodes {
				p.start()
			}
			w.run(5 * time.Second)
			if c.violation != "" {
				t.Fatal(c.violation)
			}

			// Only the checker learns of the grant, so it is missing from the table.
			const token = locks.Token(8)
			at := p.machine.Position()
			c.grants[token] = &grantRecord{key: keyName(0), position: at, acknowledged: true,
				latestExpiry: w.now + longLease, leases: []leaseRecord{{position: at, deadline: w.now + longLease}}}
			if tc.sent {
				c.recordRequest(&clientConn{proc: p}, locks.Command{Op: locks.OpExtend, Ref: 1, Token: token, Lease: finalLease, Final: true})
			}
			if tc.applied {
				c.observeEvents(p, at, []locks.Event{{Kind: locks.EventExtend, Token: token, Lease: finalLease}})
			}
			if tc.released {
				c.recordRequest(&clientConn{proc: p}, locks.Command{Op: locks.OpRelease, Ref: 2, Token: token})
			}
			w.run(tc.elapsed)
			if c.checkFinalState(p); (c.violation != "") != tc.lost {
				t.Errorf("violation %q, want one: %v", c.violation, tc.lost)
			}
		})
	}
}
