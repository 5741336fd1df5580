package locks

import (
	"cmp"
	"math"
	"slices"
)

// View returns a key with at most maxHolders of its holders and maxWaiters of its waiters. Claims
// that have expired but have not been swept are shown with no time remaining.
func (t *Table) View(now Time, key []byte, maxHolders, maxWaiters int) KeyView {
	v := KeyView{Key: string(key), Slots: 1, Cursor: 1}
	eid := t.findEntry(key, t.hashKey(key))
	if eid == 0 {
		return v
	}
	k := t.entries.at(eid)
	v.Mode = t.modeOf(k)
	v.Slots = t.capacity(k)
	v.Resources = slices.Grow(v.Resources, len(t.resourcesOf(k)))
	for _, r := range t.resourcesOf(k) {
		v.Resources = append(v.Resources, r.view())
	}
	v.Used = t.slotsUsed(eid)
	v.HoldersTotal, v.WaitersTotal = int(k.numHolders), int(k.numWaiters)
	holders, cutoff := make([]heldToken, 0, min(v.HoldersTotal, 2*maxHolders)), uint64(math.MaxUint64)
	t.eachHolder(k, func(id uint32, c *claim) bool {
		v.Cursor += mixHash(c.refOrToken^hashConstA, hashConstB) << 1 // so it stays odd
		if c.refOrToken <= cutoff {
			holders = append(holders, heldToken{c.refOrToken, id})
		}
		if maxHolders > 0 && len(holders) == 2*maxHolders {
			holders = lowestTokens(holders, maxHolders)
			cutoff = holders[maxHolders-1].token
		}
		return maxHolders > 0
	})
	v.Holders = slices.Grow(v.Holders, min(v.HoldersTotal, maxHolders))
	for _, h := range lowestTokens(holders, maxHolders) {
		v.Holders = append(v.Holders, t.viewHolder(now, k, h.id))
	}
	for id := k.queueHead; id != 0 && len(v.Waiters) < maxWaiters; id = t.claims.at(id).next {
		v.Waiters = append(v.Waiters, t.viewWaiter(now, id, len(v.Waiters)+1))
	}
	return v
}

// Holder returns the holder of a key that has that token, as View shows it.
func (t *Table) Holder(now Time, key []byte, token Token) (h HolderView, found bool) {
	eid := t.findEntry(key, t.hashKey(key))
	if eid == 0 {
		return h, false
	}
	id := t.findHolder(eid, token)
	if id == 0 {
		return h, false
	}
	return t.viewHolder(now, t.entries.at(eid), id), true
}

func (t *Table) viewHolder(now Time, k *keyEntry, id uint32) HolderView {
	c, p := t.claims.at(id), t.holderPermit(k, id)
	return HolderView{
		Origin: *t.origins.at(c.origin), Session: c.session, Token: Token(c.refOrToken), Ticket: c.ticket, Slots: p.limit, Slot: p.slot, MoreSlots: p.more,
		Shared: c.flags&Shared != 0, Since: c.since, Lease: max(c.deadline.Sub(now), 0), Waited: c.waitedDuration(), Liveness: t.liveness(c),
	}
}

// heldToken is a holder's token and claim ID, for sorting.
type heldToken struct {
	token uint64
	id    uint32
}

func lowestTokens(holders []heldToken, n int) []heldToken {
	slices.SortFunc(holders, func(a, b heldToken) int { return cmp.Compare(a.token, b.token) })
	return holders[:min(len(holders), n)]
}

func (t *Table) viewWaiter(now Time, id uint32, position int) WaiterView {
	c, p := t.claims.at(id), t.permitOf(id)
	w := WaiterView{
		Origin: *t.origins.at(c.origin), Session: c.session, Ticket: c.ticket, Slots: p.limit, Weight: 1 + p.extra,
		Shared: c.flags&Shared != 0, Position: position, Since: c.since, Connected: t.isConnected(c.session),
	}
	if c.deadline != Never {
		w.Wait = max(c.deadline.Sub(now), 1) // at least 1, because 0 means no timeout
	}
	return w
}

func (t *Table) modeOf(k *keyEntry) Mode {
	switch {
	case k.isPool():
		return ModePool
	case k.rootHolder == 0:
		return ModeFree
	case k.slots > 1:
		return ModeSemaphore
	case t.isHeldShared(k):
		return ModeShared
	}
	return ModeExclusive
}

// WaiterCount returns the number of waiters that a session has.
func (t *Table) WaiterCount(s Session) int {
	if r := t.findSession(s); r != nil {
		return int(r.numWaiters)
	}
	return 0
}

// ScanGrants calls fn with the session of each grant among the next ScanChunkSize claim records,
// and returns the next cursor, or 0 at the end. Start with 0. A grant's session may have been
// detached.
func (t *Table) ScanGrants(cursor uint32, fn func(Session)) uint32 {
	chunk := int(cursor >> chunkBits)
	if chunk >= len(t.claims.records) {
		return 0
	}
	if recs := t.claims.records[chunk]; recs != nil {
		for i := range recs {
			if c := &recs[i]; c.state == holding {
				fn(c.session)
			}
		}
	}
	if chunk+1 == len(t.claims.records) {
		return 0
	}
	return uint32(chunk+1) << chunkBits
}
