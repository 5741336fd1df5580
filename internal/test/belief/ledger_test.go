package belief

import (
	"time"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// ledger records what clients report, and derives from it how long the server may hold each grant.
// It is guarded by world.mu.
type ledger struct {
	holds   []Hold
	grants  map[uint64]*grantRecord
	tickets map[wire.Ticket]*ticketUse
	traffic map[string]*keyTraffic

	releasedKeys []string // acquired once and released

	epoch       locks.Token   // the active node's epoch at the last check
	epochSeenAt time.Duration // when epoch was first seen; a failback can start a new epoch after the faults have ended
	// activeSeenAt is when a node was last found to be active.
	activeSeenAt time.Duration
}

type grantRecord struct {
	ticket     wire.Ticket
	value      *string // as first reported by its holder or a follower
	openHolds  int
	expired    bool          // by the client's clock; the server's lease may be longer
	lastUsedAt time.Duration // when it was first seen, or last held or extended
	released   bool          // a release returned success
	crashed    bool          // the lock is bound, and its client has disconnected
}

type ticketUse struct {
	firstSentAt  time.Duration
	userSupplied bool // the program chose the ticket
	released     bool // a release of its lock returned success
}

const (
	checkSlack     = sec     // allows for round trips and the interval between checks
	promotionGrace = 2 * sec // how long a promotion postpones expiries
)

func newLedger() ledger {
	return ledger{
		activeSeenAt: strictAt, grants: map[uint64]*grantRecord{}, tickets: map[wire.Ticket]*ticketUse{}, traffic: map[string]*keyTraffic{},
	}
}

func (w *world) grantRecordFor(token uint64) *grantRecord {
	if w.grants[token] == nil {
		w.grants[token] = &grantRecord{lastUsedAt: w.now()}
	}
	return w.grants[token]
}

func (w *world) recordAcquireLocked(t wire.Ticket) {
	switch use := w.tickets[t]; {
	case use == nil:
		w.tickets[t] = &ticketUse{firstSentAt: w.now()}
	case use.released && w.isLossless() && !w.on("old-nodes"):
		w.failLocked("a client acquires again with the ticket %x… of a lock that it has released", t[:4])
	}
}

// beginHold records that a client reports a grant as held, until end is called.
func (w *world) beginHold(h Hold) (end func()) {
	h.From = time.Now()
	w.withLock(func() {
		w.logLocked("%s holds %q with %d", h.Holder, h.Key, h.Token)
		w.grantRecordFor(h.Token).openHolds++
	})
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.logLocked("%s no longer holds %d", h.Holder, h.Token)
		g := w.grantRecordFor(h.Token)
		g.openHolds--
		g.lastUsedAt = w.now()
		if h.To = time.Now(); h.To.After(w.began.Add(endAt)) {
			h.To = w.began.Add(endAt)
		}
		w.holds = append(w.holds, h)
	}
}

// recordValueLocked fails if a grant has been reported with another value.
func (w *world) recordValueLocked(token uint64, value string) {
	g := w.grantRecordFor(token)
	if g.value != nil && *g.value != value && w.isStateSafeLocked() {
		w.failLocked("token %d has the values %q and %q", token, *g.value, value)
	}
	g.value = &value
}

// recordRelease records that the release of a grant has succeeded.
func (w *world) recordRelease(token uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.grantRecordFor(token)
	g.released = true
	if use := w.tickets[g.ticket]; use != nil {
		use.released = true
	}
}

// checkServer fails if the active node has a grant that should have ended.
func (w *world) checkServer() {
	p := w.activeProcess()
	if p == nil {
		w.withLock(func() {
			if w.now() > w.activeSeenAt+checkSlack {
				w.failLocked("no node is active")
			}
		})
		return
	}
	for _, key := range lockKeys {
		view, epoch, _ := p.node.View([]byte(key), 100, 0)
		w.withLock(func() {
			if w.activeSeenAt = w.now(); epoch != w.epoch {
				w.epoch, w.epochSeenAt = epoch, w.now()
			}
			for _, h := range view.Holders {
				if g := w.grantRecordFor(uint64(h.Token)); g.openHolds == 0 && w.now() > w.mustEndByLocked(g, wire.Ticket(h.Ticket)) {
					w.failLocked("%q is still held by token %d, which nobody has used since %v", key, h.Token, g.lastUsedAt)
				}
			}
		})
	}
}

// mustEndByLocked returns the time by which an unused grant must have ended.
func (w *world) mustEndByLocked(g *grantRecord, t wire.Ticket) time.Duration {
	use := w.tickets[t]
	undisturbed := use != nil && !use.userSupplied && use.firstSentAt > w.epochSeenAt
	switch {
	case !w.isStateSafeLocked():
	case g.released:
		return 0
	case undisturbed && g.crashed:
		return g.lastUsedAt + w.grace() + checkSlack
	case undisturbed && !g.expired: // the client must clean it up
		return g.lastUsedAt + checkSlack
	}
	return max(g.lastUsedAt, faultsEndAt) + longestLease + promotionGrace + checkSlack
}
