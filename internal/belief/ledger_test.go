package belief

import (
	"time"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// ledger records what clients report, and from it how long the server may hold each
// grant. It is guarded by world.mu.
type ledger struct {
	holds   []Hold
	grants  map[uint64]*grant
	tickets map[wire.Ticket]*ticketUse

	epoch      locks.Token   // of the active node at the last look
	epochSeen  time.Duration // when that epoch was first seen: a failback can come after strictAt
	activeSeen time.Duration
}

type grant struct {
	ticket    wire.Ticket
	believers int
	expired   bool          // for its client; the lease on the server may be longer
	touched   time.Duration // when it was first seen, or last held or extended
	released  bool          // and its program knows it
	crashed   bool          // it is bound, and its client has disconnected
}

type ticketUse struct {
	firstSent time.Duration
	callers   bool // the program chose it
	released  bool // its lock was released, and the program knows it
}

const (
	slack          = sec     // for round trips, and between two looks at the server
	promotionGrace = 2 * sec // by which a promotion postpones an expiry
)

func newLedger() ledger {
	return ledger{activeSeen: strictAt, grants: map[uint64]*grant{}, tickets: map[wire.Ticket]*ticketUse{}}
}

func (w *world) grant(token uint64) *grant {
	if w.grants[token] == nil {
		w.grants[token] = &grant{touched: w.now()}
	}
	return w.grants[token]
}

func (w *world) acquireSentLocked(t wire.Ticket) {
	switch use := w.tickets[t]; {
	case use == nil:
		w.tickets[t] = &ticketUse{firstSent: w.now()}
	case use.released && !w.old:
		w.failLocked("a client acquires again with the ticket %x… of a lock that it has released", t[:4])
	}
}

// believe records that a client reports a grant as held, until end is called.
func (w *world) believe(h Hold) (end func()) {
	h.From, h.Slots = time.Now(), slotsOf(h.Key)
	w.locked(func() {
		w.logLocked("%s holds %q with %d", h.Holder, h.Key, h.Token)
		w.grant(h.Token).believers++
	})
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.logLocked("%s no longer holds %d", h.Holder, h.Token)
		g := w.grant(h.Token)
		g.believers--
		g.touched = w.now()
		if h.To = time.Now(); h.To.After(w.began.Add(endAt)) {
			h.To = w.began.Add(endAt)
		}
		w.holds = append(w.holds, h)
	}
}

// released records that the release of a grant has succeeded.
func (w *world) released(token uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.grant(token)
	g.released = true
	if use := w.tickets[g.ticket]; use != nil {
		use.released = true
	}
}

// checkServer fails if the active node has a grant that should have ended.
func (w *world) checkServer() {
	p := w.active()
	if p == nil {
		w.locked(func() {
			if w.now() > w.activeSeen+slack {
				w.failLocked("no node is active")
			}
		})
		return
	}
	for _, key := range keys {
		view, epoch, _ := p.node.View([]byte(key), 100, 0)
		w.locked(func() {
			if w.activeSeen = w.now(); epoch != w.epoch {
				w.epoch, w.epochSeen = epoch, w.now()
			}
			for _, h := range view.Holders {
				if g := w.grant(uint64(h.Token)); g.believers == 0 && w.now() > w.dueLocked(g, wire.Ticket(h.Ticket)) {
					w.failLocked("%q is still held by token %d, which nobody has used since %v", key, h.Token, g.touched)
				}
			}
		})
	}
}

// dueLocked returns when a grant that nobody uses must have ended.
func (w *world) dueLocked(g *grant, t wire.Ticket) time.Duration {
	use := w.tickets[t]
	undisturbed := use != nil && !use.callers && use.firstSent > w.epochSeen
	switch {
	case g.released:
		return 0
	case undisturbed && g.crashed:
		return g.touched + w.grace + slack
	case undisturbed && !g.expired: // the client cleans up after itself
		return g.touched + slack
	}
	return max(g.touched, calmAt) + longestLease + promotionGrace + slack
}
