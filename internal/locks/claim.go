package locks

import (
	"encoding/binary"
	"time"
)

// claimState distinguishes waiters, holders and free claim records.
type claimState uint8

const (
	unusedClaim claimState = iota
	waiting
	holding
)

// deliveryState records whether a holder's client has received its token.
type deliveryState uint8

const (
	sentOnce    deliveryState = iota // received, unless the latest response is lost
	undelivered                      // not received
	maybeKnown                       // possibly received, even if the latest response is lost
	withheld                         // not sent, because its acquire may be late
)

// claim is one attempt to acquire a key. A waiter that is granted the key becomes a holder and
// keeps its record ID, so several fields have one meaning for each state.
type claim struct {
	deadline   Time    // waiter: end of the wait, or Never; holder: end of the lease
	graceEnd   Time    // end of the grace period for reconnecting; Never if none is running
	since      Time    // when the wait or the hold began
	session    Session // receives the claim's replies and pushes; 0 = none
	refOrToken uint64  // waiter: the request's Ref; holder: the token
	ticket     Ticket

	entry                    uint32 // ID of the key's entry
	next, prev               uint32 // waiter: queue links (the head's prev is the tail); holder: sibling links in the holder heap (the first sibling's prev is the parent)
	arrivalOrChild           uint32 // waiter: arrival number in the queue; holder: first child in the holder heap
	sessionNext, sessionPrev uint32 // links in the session's list of claims
	heapPos                  uint32 // 1 + index in the deadline heap; 0 = not in the heap
	chainPrev, chainNext     uint32 // links in a deadline chain, whose head is in the heap
	deadlineSeq              uint32 // orders equal deadlines by when they were set
	origin                   uint32
	leaseMillis              uint32 // milliseconds; waiter: the requested lease; holder: the last extension, 0 = none
	waitedMillis             uint32 // holder: milliseconds spent in the queue

	flags         Flags // Shared, Bound, Contended; holder: Unclaimed, Final; waiter: TicketUnsent
	state         claimState
	delivery      deliveryState // holders only
	inSessionList bool          // the claim is in its session's list
	pooled        bool          // its key is a pool
	onTime        bool          // waiter: it began or reattached in the post-promotion grace period, and its wait ends in it
}

func (c *claim) setUndelivered(yes bool) {
	if yes {
		c.delivery = undelivered
	} else if c.isUndelivered() {
		c.delivery = sentOnce
	}
}

func (c *claim) isUndelivered() bool { return c.delivery == undelivered || c.delivery == withheld }

// expiresAt returns the claim's deadline or the end of its grace period, whichever is earlier, for
// comparison with Table.expiryCutoff. A wait that must end on time makes up for the lag of that cutoff.
func (c *claim) expiresAt() Time {
	if c.onTime {
		return min(c.deadline-Time(maxPostponement), c.graceEnd)
	}
	return min(c.deadline, c.graceEnd)
}

// canReattach reports whether a waiter's client knows a ticket with which to resume the wait after
// a disconnect.
func (c *claim) canReattach() bool { return !c.ticket.IsZero() && c.flags&TicketUnsent == 0 }

// needsConnectedClient reports whether the claim ends after a grace period if no client is connected. Other
// claims last until their lease expires.
func (c *claim) needsConnectedClient() bool {
	return c.state == waiting || c.flags&(Bound|Unclaimed) != 0
}

// isDelivered reports whether the claim is a grant that its client may know of.
func (c *claim) isDelivered() bool { return c.state == holding && c.flags&Unclaimed == 0 }

// sentOnlyTo reports whether a grant was sent in one response, to s, and in no other.
func (c *claim) sentOnlyTo(s Session) bool { return c.session == s && c.delivery != maybeKnown }

// overdue returns how long ago a holder's lease ended; 0 if it has not.
func (c *claim) overdue(now Time) time.Duration { return max(now.Sub(c.deadline), 0) }

func (c *claim) leaseDuration() time.Duration { return time.Duration(c.leaseMillis) * time.Millisecond }

func (c *claim) waitedDuration() time.Duration {
	return time.Duration(c.waitedMillis) * time.Millisecond
}

// maxWaited is the longest wait that fits in claim.waitedMillis: 49 days.
const maxWaited = (1<<32 - 1) * time.Millisecond

// ceilMillis rounds d up to whole milliseconds, the unit of leaseMillis and waitedMillis.
func ceilMillis(d time.Duration) uint32 {
	return uint32((d + time.Millisecond - 1) / time.Millisecond)
}

// keyEntry is the record of a key that has at least one holder, waiter or resource.
type keyEntry struct {
	rootHolder uint32 // root of the holder heap, the first to expire; 0 = no holders
	queueHead  uint32 // the first waiter; 0 = no waiters
	numWaiters uint32
	keyLen     uint16
	slots      uint16 // the lowest limit among the holders: see semaphore.go; poolSlots for a pool
	numHolders uint16
	epoch      uint16             // the epoch in which the key was created or last activated
	inlineKey  [maxInlineKey]byte // the key, zero-padded; for a longer key, a prefix and then its longKeyID
}

const maxInlineKey = 20

func (e *keyEntry) numClaims() int { return int(e.numHolders) + int(e.numWaiters) }

// longKeyID returns the ID in longKeys of a key that does not fit inline.
func (e *keyEntry) longKeyID() uint32 {
	return binary.LittleEndian.Uint32(e.inlineKey[maxInlineKey-4:])
}

func (e *keyEntry) setLongKeyID(id uint32) {
	binary.LittleEndian.PutUint32(e.inlineKey[maxInlineKey-4:], id)
}
