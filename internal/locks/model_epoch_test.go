package locks_test

import (
	"slices"
	"time"

	. "holdfast/internal/locks"
)

// promote reduces m to its follower's state and activates it. All sessions, waiters without a
// ticket and delivery states are lost. Times shift to the follower's clock, which is ahead by skew.
func (m *model) promote(now Time, rank uint8, skew time.Duration) {
	m.sessions = map[Session]Origin{}
	m.cfg.Rank = rank
	m.cfg.ClockAtZero -= uint64(skew) / 500
	m.dropLocalState()
	for _, k := range m.keys {
		for _, c := range slices.Concat(k.holders, k.queue) {
			c.session, c.deadlineSeq, c.maybeKnown = 0, 0, false // these fields are not replicated
			c.deadline = c.deadline.Add(skew)
			if c.sentAgain != 0 {
				c.sentAgain = c.sentAgain.Add(skew)
			}
		}
	}
	m.beginEpoch(now)
}

// stepDown replies Moved to all waiters and drops the state that is not replicated.
func (m *model) stepDown() {
	for _, k := range m.keys {
		for _, w := range k.queue {
			m.sendReply(Reply{To: w.session, Ref: w.ref, Op: OpAcquire, Code: Moved, Key: k.name, Ticket: w.ticket})
		}
	}
	m.dropLocalState()
}

// dropLocalState removes the state that is not replicated.
func (m *model) dropLocalState() {
	m.outcomes = nil
	m.promotionGraceEnd, m.activating = 0, false
	m.lastDeadlineSeq++
	for _, k := range m.keys {
		k.queue = slices.DeleteFunc(k.queue, func(w *modelClaim) bool { return w.ticket.IsZero() })
		for _, c := range slices.Concat(k.holders, k.queue) {
			if c.token == 0 || c.flags&Bound != 0 {
				c.session = 0
			}
			if c.scheduledExpiry() != c.deadline {
				c.deadlineSeq = m.lastDeadlineSeq // a tie, which tableEvents breaks later
			}
			c.graceEnd, c.boundGraceEnd, c.reschedulePending, c.fallbacks = Never, Never, false, nil
			c.lead = 0
		}
		m.dropIfEmpty(k)
	}
}

// beginEpoch models Activate: grace periods count from now, and each key must be activated before
// its queue is served.
func (m *model) beginEpoch(now Time) {
	m.epochToken = m.issueEpochToken(now, 0)
	m.epochStart, m.promotionGraceEnd, m.activating = now, 0, false
	m.sweptAt = 0
	for _, k := range m.keys {
		m.promotionGraceEnd, m.activating, k.activated = now.Add(2*time.Second), true, false
		for _, c := range slices.Concat(k.holders, k.queue) {
			m.restartGrace(now, c)
		}
	}
}

// restartGrace gives a disconnected claim its grace period for the epoch that begins now.
func (m *model) restartGrace(now Time, c *modelClaim) {
	before, until := c.scheduledExpiry(), now.Add(m.cfg.ReattachGrace)
	linked := m.sessionIfAttached(c.session) != 0 && (c.token == 0 || c.flags&Bound != 0)
	if grace := min(c.graceEnd, c.boundGraceEnd); linked || grace != Never && grace >= until {
		return
	}
	c.graceEnd, c.boundGraceEnd = Never, Never
	c.maybeKnown = c.maybeKnown || c.token != 0 && c.flags&Unclaimed == 0
	if c.flags&Bound != 0 && m.cfg.KeepInheritedBound {
		c.session = 0
	}
	if c.token == 0 || c.flags&Unclaimed != 0 {
		c.graceEnd = until
	} else if c.flags&Bound != 0 && !m.cfg.KeepInheritedBound {
		c.boundGraceEnd = until
	}
	c.reschedulePending, c.expiryBeforeReschedule = c.expiresAt() != before, before
}

// scheduledExpiry returns the claim's deadline as the table has it, which lags behind expiresAt
// until the key is activated.
func (c *modelClaim) scheduledExpiry() Time {
	if c.reschedulePending {
		return c.expiryBeforeReschedule
	}
	return c.expiresAt()
}
