package locks_test

import (
	"time"

	. "holdfast/internal/locks"
)

func (k *modelKey) mode() Mode {
	switch {
	case k.isPool():
		return ModePool
	case k.capacity() > 1:
		return ModeSemaphore
	case len(k.holders) == 0:
		return ModeFree
	case k.holders[0].flags&Shared != 0:
		return ModeShared
	}
	return ModeExclusive
}

// view returns the expected Table.View of a key that has claims, without limits.
func (m *model) view(now Time, k *modelKey) KeyView {
	v := KeyView{Key: string(k.name), Mode: k.mode(), Slots: k.capacity(), Used: k.used(),
		HoldersTotal: len(k.holders), WaitersTotal: len(k.queue), Resources: k.resourceViews()}
	for _, h := range k.holders {
		slot, more := packSlots(h.numbers)
		v.Holders = append(v.Holders, HolderView{Origin: h.origin, Session: m.sessionIfAttached(h.session), Token: h.token,
			Ticket: h.ticket, Shared: h.flags&Shared != 0, Slots: h.limit, Slot: slot, MoreSlots: more, Since: h.since, Lease: max(h.deadline.Sub(now), 0)})
	}
	for i, w := range k.queue {
		v.Waiters = append(v.Waiters, WaiterView{Origin: w.origin, Session: m.sessionIfAttached(w.session), Ticket: w.ticket,
			Shared: w.flags&Shared != 0, Slots: w.limit, Weight: uint16(w.weight), Position: i + 1, Since: w.since, Wait: w.remainingWait(now),
			Connected: m.sessionIfAttached(w.session) != 0})
	}
	return v
}

func (w *modelClaim) remainingWait(now Time) time.Duration {
	if w.deadline == Never {
		return 0
	}
	return max(w.deadline.Sub(now), 1)
}

// sessionIfAttached returns s, or 0 if that session has detached.
func (m *model) sessionIfAttached(s Session) Session {
	if _, here := m.sessions[s]; here {
		return s
	}
	return 0
}

// scanRow returns the Row that Table.Scan should report for k.
func (m *model) scanRow(k *modelKey) Row {
	r := Row{Key: string(k.name), Mode: k.mode(), Slots: k.capacity(), Used: uint16(k.used()),
		Holders: uint32(len(k.holders)), Waiters: uint32(len(k.queue))}
	for _, v := range k.resourceViews() {
		if v.State == ResourceDisabled {
			r.Disabled++
		}
	}
	if len(k.holders) > 0 {
		h := k.holders[0]
		r.Owner, r.Token, r.HeldSince, r.LeaseEnds = h.origin.Owner, h.token, h.since, h.deadline
	}
	if len(k.queue) > 0 {
		r.OldestWait = k.queue[0].since
	}
	return r
}

// copyStartTimes copies the start times of a key's claims from the follower's view, which has them
// on its own clock.
func (m *model) copyStartTimes(v KeyView) {
	k := m.keys[v.Key]
	for _, h := range v.Holders {
		k.findHolder(h.Token).since = h.Since
	}
	for _, w := range v.Waiters {
		findByTicket(k.queue, w.Ticket).since = w.Since
	}
}
