package locks

import "time"

// epochState describes the table's current period as the active node. A key carries the epoch's
// number if it was created or activated in that epoch.
type epochState struct {
	number           uint16
	token            Token // identifies the epoch; inherited grants have lower ones
	startedAt        Time
	graceEnd         Time   // end of the post-promotion grace period; 0 = none
	activationCursor uint32 // where ContinueActivation resumes; 0 = it has finished
	sweptAt          Time   // the last sweep for a limit
	ended            bool   // the table has stepped down
}

// promotionGrace is the length of the post-promotion grace period. A client must not lose its lock
// because it could not extend the lease while no node was active.
const promotionGrace = 2 * time.Second

// maxPostponement limits how far the post-promotion grace period postpones any one deadline, so
// that a series of promotions cannot keep a dead holder alive.
const maxPostponement = promotionGrace

// Activate makes the table active and returns the token that identifies the new epoch. That token
// is above floor and not below the token clock. Inherited claims count as disconnected from now on;
// ContinueActivation starts their grace periods.
func (t *Table) Activate(now Time, floor Token, fx *Effects) (first Token) {
	first = t.NewEpoch(now, floor, fx)
	t.epoch = epochState{number: t.epoch.number + 1, token: first, startedAt: now}
	clear(t.epochConfirmed)
	if t.entries.count > 0 { // an empty table needs no grace period
		t.epoch.graceEnd, t.epoch.activationCursor = now.Add(promotionGrace), 1
	}
	return first
}

// ContinueActivation activates at most limit keys (0 = all) after Activate, and reports whether
// more remain. It starts the grace periods of disconnected claims, and grants keys to waiters that
// were blocked only by waiters that did not survive the failover.
//
// Commands may run before it has finished. A command or a detach that touches a key activates it
// first, and ContinueActivation then skips that key. Advance expires nothing until all keys are
// active, and grace periods count from Activate. So the timing of these calls affects only when an
// unblocked waiter gets its grant.
func (t *Table) ContinueActivation(now Time, limit int, fx *Effects) (more bool) {
	if t.epoch.activationCursor == 0 {
		return false
	}
	n := 0
	t.epoch.activationCursor = t.walkEntries(t.epoch.activationCursor, func(id uint32, k *keyEntry) bool {
		if t.needsActivation(id) {
			t.countVisit(k, fx)
			t.activateKey(now, id, fx)
		}
		n++
		return limit == 0 || (n < limit && !t.isStepFull(fx))
	})
	return t.epoch.activationCursor != 0
}

// needsActivation reports whether the key has not yet been activated in this epoch.
func (t *Table) needsActivation(eid uint32) bool { return t.entries.at(eid).epoch != t.epoch.number }

// activateKey starts the key's grace periods, serves its queue, and reports whether it still has
// claims. The queue may be servable because it was blocked by a waiter without a ticket, which was
// never replicated. Such room counts as free since the epoch began.
func (t *Table) activateKey(now Time, eid uint32, fx *Effects) bool {
	t.moveKeyToEpoch(eid)
	return t.serveQueue(now, eid, min(t.expiryCutoff(now), t.epoch.startedAt)+1, fx)
}

// moveKeyToEpoch marks a key as part of this epoch and starts its grace periods. The caller must serve
// the queue.
func (t *Table) moveKeyToEpoch(eid uint32) {
	k := t.entries.at(eid)
	if k.epoch == t.epoch.number {
		return
	}
	k.epoch = t.epoch.number
	t.reviewPool(k)
	for _, id := range t.holdersWithoutSession(k) {
		t.startGrace(id)
	}
	for id := k.queueHead; id != 0; id = t.claims.at(id).next {
		t.startGrace(id)
	}
}

// holdersWithoutSession returns the key's holders that are in no session's list. Unlike eachHolder, it
// lets the caller change their deadlines while iterating. The slice is valid until the next call.
func (t *Table) holdersWithoutSession(k *keyEntry) []uint32 {
	t.holderScratch = t.holderScratch[:0]
	t.eachHolder(k, func(id uint32, c *claim) bool {
		if !c.inSessionList {
			t.holderScratch = append(t.holderScratch, id)
		}
		return true
	})
	return t.holderScratch
}

// startGrace starts this epoch's grace period for a claim without a session. A grace period from an
// earlier epoch is replaced, because the client may have reconnected to another node since.
func (t *Table) startGrace(id uint32) {
	c, until := t.claims.at(id), t.epoch.startedAt.Add(t.cfg.ReattachGrace)
	if c.inSessionList || (c.graceEnd != Never && c.graceEnd >= until) { // already attached or detached in this epoch
		return
	}
	if c.flags&Bound != 0 && t.cfg.KeepInheritedBound {
		c.session = 0 // StepDown clears the session only if a grace period is running
	}
	if c.isDelivered() { // another node may have delivered it, even if this node's response was not sent
		c.delivery = maybeKnown
	}
	if !c.needsConnectedClient() || (t.cfg.KeepInheritedBound && c.isDelivered()) {
		until = Never
	}
	c.setUndelivered(c.flags&Unclaimed != 0)
	t.setGrace(id, until)
}

// expiryCutoff returns the time up to which deadlines count as passed. It lags behind now during
// the post-promotion grace period.
func (t *Table) expiryCutoff(now Time) Time {
	if now < t.epoch.graceEnd {
		return now.Add(-maxPostponement)
	}
	return now
}

// setOnTime exempts a waiter's deadline from the post-promotion grace period, or ends the exemption. A
// client that has begun or resumed its wait at the active node needs no time to find that node, and
// would take a late response for an outage.
func (t *Table) setOnTime(id uint32, onTime bool) {
	c := t.claims.at(id)
	before := c.expiresAt()
	c.onTime = onTime
	t.updateDeadline(id, before)
}

// NextDeadline returns when Advance must next be called, or Never.
func (t *Table) NextDeadline() Time {
	if t.handoffs.any() {
		return 0
	}
	next := t.deadlines.earliest()
	if next < t.epoch.graceEnd || t.epoch.activationCursor != 0 { // activation may still set deadlines within the grace period
		next = min(next.Add(maxPostponement), t.epoch.graceEnd)
	}
	return min(next, t.contention.earliest())
}

// NewEpoch begins another epoch on a table that is already active, and returns its first token,
// which is above floor. Sessions stay connected.
func (t *Table) NewEpoch(now Time, floor Token, fx *Effects) (first Token) {
	t.ObserveToken(floor)
	t.event = Event{Kind: EventEpoch, Token: t.nextToken(now)}
	first = t.event.Token
	t.commit(now, location{}, fx)
	return first
}
