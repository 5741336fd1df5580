package locks

import "time"

// Ending describes a hold or a wait that has ended. It is valid only during the call that receives it.
type Ending struct {
	Key    []byte
	Origin *Origin
	Token  Token // 0 for a wait that was never granted
	Ticket Ticket
	Reason Reason
	Weight uint16 // at least 1
	At     Time
	Waited time.Duration // for a hold, rounded up to a millisecond
	Held   time.Duration

	Slot      Slot // holds only
	MoreSlots MoreSlots
}

// OnEnd registers fn to be called for every hold or wait that ends, whether through a command, an
// expiry or another node's event. fn must not use the table.
func (t *Table) OnEnd(fn func(*Ending)) { t.onEnd = fn }

// reportEnd passes claim id of table from to the OnEnd callback. from is t or, in a merge, the
// other node's table.
func (t *Table) reportEnd(now Time, from *Table, id uint32, reason Reason) {
	if t.onEnd == nil {
		return
	}
	c, e := from.claims.at(id), &t.endingScratch
	e.Key, e.Origin = from.keyOf(from.entries.at(c.entry)), from.origins.at(c.origin)
	e.Ticket = c.ticket
	e.Reason = reason
	e.At = now
	p := from.permitOf(id)
	e.Weight = 1 + p.extra
	e.Slot, e.MoreSlots = p.slot, p.more
	if age := max(now.Sub(c.since), 0); c.state == holding {
		e.Token = Token(c.refOrToken)
		e.Waited = c.waitedDuration()
		e.Held = age
	} else {
		e.Token = 0
		e.Waited = age
		e.Held = 0
	}
	t.onEnd(e)
}

// Liveness is the evidence that a holder is still running.
type Liveness struct {
	Extended   Time // the last extension or repeated acquire that this node saw, to the millisecond; Never = none
	Connection Connection
	Bound      bool // the lock is bound to that connection
	Awaited    bool // the key has waiters
	Finished   bool // the holder is done, and has left the key held: see Final
}

// ClientLost reports whether the holder has disconnected, and someone should look at it. One that has
// never extended an unbound lock may have left on purpose, as 'holdfast acquire' does, so it counts
// only while others wait for it.
func (l Liveness) ClientLost() bool {
	return !l.Finished && l.Connection == Disconnected && (l.Bound || l.Extended != Never || l.Awaited)
}

// Connection is the state of the connection that last acquired or extended a lock.
type Connection uint8

const (
	NoConnection Connection = iota // the lock was acquired over HTTP or at another node, or this node is a standby
	Connected
	Disconnected
)

func (t *Table) liveness(c *claim) Liveness {
	l := Liveness{Extended: Never, Bound: c.flags&Bound != 0, Finished: c.flags&Final != 0, Awaited: t.entries.at(c.entry).numWaiters > 0}
	if c.leaseMillis != 0 {
		l.Extended = c.deadline.Add(-c.leaseDuration())
	}
	switch {
	case c.session == 0 || t.epoch.ended || t.origins.at(c.origin).Transport == "http":
	case t.isConnected(c.session):
		l.Connection = Connected
	default:
		l.Connection = Disconnected
	}
	return l
}

// Claim is a holder or a waiter, as ScanClaims reports it.
type Claim struct {
	Origin    *Origin
	Since     Time
	Slots     uint16 // the key's
	Limit     uint16 // the claim's own slot count
	Weight    uint16 // at least 1
	Shared    bool
	Contended bool   // the key has a queue
	Arrival   uint32 // waiters only: increases along the queue, and may wrap around

	// Holders only.
	Token        Token // 0 for a waiter
	Slot         Slot
	MoreSlots    MoreSlots
	LeaseEnds    Time
	OutOfService bool // its resource is disabled or removed, so no waiter gets it afterwards
	Liveness
}

// Holder converts a holder's Claim to a HolderView, leaving Session, Ticket and Waited zero.
func (c *Claim) Holder(now Time) HolderView {
	return HolderView{Origin: *c.Origin, Token: c.Token, Shared: c.Shared, Slots: c.Limit, Slot: c.Slot, MoreSlots: c.MoreSlots,
		Since: c.Since, Lease: max(c.LeaseEnds.Sub(now), 0), Liveness: c.Liveness}
}

// ScanClaims visits the next ScanChunkSize claim records and returns the next cursor, or 0 at the
// end. Start with 0. It calls fn for the claims on keys that have a queue, and for all claims of
// owner unless owner is empty. The key is valid only during the call.
func (t *Table) ScanClaims(cursor uint32, owner string, fn func(key []byte, c Claim)) uint32 {
	chunk := int(cursor >> chunkBits)
	if chunk >= len(t.claims.records) {
		return 0
	}
	if recs := t.claims.records[chunk]; recs != nil {
		for i := range recs {
			c := &recs[i]
			if c.state == unusedClaim {
				continue
			}
			if k := t.entries.at(c.entry); k.numWaiters > 0 || (owner != "" && t.origins.at(c.origin).Owner == owner) {
				fn(t.keyOf(k), t.viewClaim(k, uint32(chunk<<chunkBits+i)))
			}
		}
	}
	return uint32((chunk+1)%len(t.claims.records)) << chunkBits
}

func (t *Table) viewClaim(k *keyEntry, id uint32) Claim {
	c := t.claims.at(id)
	v := Claim{Origin: t.origins.at(c.origin), Since: c.since, Slots: t.capacity(k), Shared: c.flags&Shared != 0, Contended: k.numWaiters > 0}
	p := t.permitOf(id)
	v.Limit, v.Weight = p.limit, 1+p.extra
	if c.state == waiting {
		v.Arrival = c.arrivalOrChild
	} else {
		v.Token = Token(c.refOrToken)
		v.LeaseEnds = c.deadline
		v.Liveness = t.liveness(c)
		v.OutOfService = c.pooled && !t.pools[k].find(v.Origin.Resource).isEnabled()
		v.Slot, v.MoreSlots = p.slot, p.more
	}
	return v
}

// HeldBy reports whether any holder of the key has that owner label.
func (ks *KeySummary) HeldBy(owner string) (found bool) {
	if ks.table == nil { // created by Row.Summary
		return ks.Holders > 0 && ks.row.Owner == owner
	}
	ks.table.eachHolder(ks.entry, func(_ uint32, c *claim) bool {
		found = ks.table.origins.at(c.origin).Owner == owner
		return !found
	})
	return found
}
