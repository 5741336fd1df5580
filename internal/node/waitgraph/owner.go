package waitgraph

import (
	"cmp"
	"slices"

	"holdfast/internal/locks"
)

const (
	maxBlockers   = 100 // most holders of one key that are reported as blockers
	maxChainLinks = 100 // most links in Owner.Chain
)

// Owner lists the holds and waits of one owner, oldest first.
type Owner struct {
	Holds                  []Hold
	Waits                  []Wait
	HoldsTotal, WaitsTotal int

	// Chain follows the waits, depth first, to the holders that wait for nothing.
	Chain          []Link
	ChainTruncated bool
}

// Hold is a lock that an owner holds.
type Hold struct {
	Key     string
	Waiters int
	locks.Claim
}

// Wait is a queued acquire.
type Wait struct {
	Key, Owner string
	Position   int // 1 = head of the queue
	Since      locks.Time
	Shared     bool
	Limit      int // the request's own slot limit
	Weight     uint16

	Pattern  string              // if the key is a pool
	Disabled *locks.ResourceView // one of the matching resources if all are disabled; the node fills it in

	Capacity, InUse int // the key's slots, and how many of them are taken
	Readers         int // the key's shared holders

	blockers []*locks.Claim
}

// BlockedBy returns the distinct owners that the request waits for.
func (w *Wait) BlockedBy() []string {
	owners := []string{}
	for _, c := range w.distinctBlockers() {
		owners = append(owners, c.Origin.Owner)
	}
	return owners
}

// BlockersTruncated reports whether BlockedBy considers only some of the holders.
func (w *Wait) BlockersTruncated() bool { return len(w.blockers) > maxBlockers }

// distinctBlockers returns one claim of each blocking owner: if possible, one that is not finished.
func (w *Wait) distinctBlockers() (claims []*locks.Claim) {
	index := map[string]int{}
	for _, c := range w.blockers[:min(len(w.blockers), maxBlockers)] {
		if i, seen := index[c.Origin.Owner]; !seen {
			index[c.Origin.Owner], claims = len(claims), append(claims, c)
		} else if claims[i].Finished && !c.Finished {
			claims[i] = c
		}
	}
	return claims
}

// Link pairs a wait with a claim that blocks it: a holder, or a first waiter that keeps it from
// joining the holders.
type Link struct {
	Wait
	Depth   int // 0 for the waits of the requested owner
	Blocker *locks.Claim
	State   State
}

// State describes how a chain continues at a blocker.
type State string

const (
	Root    State = "root"    // the blocker waits for nothing, has finished, or has no owner label
	Waiting State = "waiting" // the blocker's own waits are in the chain
	Self    State = "self"    // the blocker has the waiter's owner label
	Cycle   State = "cycle"   // the blocker waits, directly or indirectly, for this waiter, and nobody else can make room
)

// Owner returns the holds, waits and blocking chain of an owner, which must be the one that was
// passed to ScanClaims.
func (g *Graph) Owner(name string) Owner {
	holds, total := g.uncontendedHolds, len(g.uncontendedHolds)+g.unlistedHolds
	t := chainBuilder{waits: make(map[string][]queueSlot, len(g.keys)), onPath: map[string]bool{}, graph: g}
	for _, k := range g.keys {
		k.sortClaims()
		for _, c := range k.holders {
			if c.Origin.Owner == name {
				total++
				holds = append(holds, Hold{k.name, len(k.waiters), *c})
				if len(holds) == 2*MaxListed {
					holds = oldestHolds(holds)
				}
			}
		}
		for i, c := range k.waiters {
			if owner := c.Origin.Owner; owner != "" {
				t.waits[owner] = append(t.waits[owner], queueSlot{k, i})
			}
		}
	}
	t.followWaits(name, 0)
	return Owner{
		Holds: oldestHolds(holds), HoldsTotal: total,
		Waits: t.waitsOf(name), WaitsTotal: len(t.waits[name]),
		Chain: t.chain, ChainTruncated: t.truncated,
	}
}

// oldestHolds sorts holds by token and returns the first MaxListed.
func oldestHolds(holds []Hold) []Hold {
	slices.SortFunc(holds, func(a, b Hold) int { return cmp.Compare(a.Token, b.Token) })
	return holds[:min(len(holds), MaxListed)]
}

// queueSlot identifies a waiter by its key and its index in the queue.
type queueSlot struct {
	key   *contendedKey
	index int
}

func (q queueSlot) claim() *locks.Claim { return q.key.waiters[q.index] }

// chainBuilder builds Owner.Chain by depth-first search.
type chainBuilder struct {
	graph      *Graph
	deadlockOf map[string]int         // see Graph.deadlockOf; nil until it is needed
	waits      map[string][]queueSlot // each owner's waiters
	onPath     map[string]bool        // has an entry for each visited owner, true while it is on the search path
	chain      []Link
	truncated  bool
}

func (cb *chainBuilder) waitsOf(owner string) (waits []Wait) {
	all := cb.waits[owner]
	slices.SortFunc(all, func(a, b queueSlot) int {
		return cmp.Or(cmp.Compare(a.claim().Since, b.claim().Since), a.index-b.index)
	})
	for _, q := range all[:min(len(all), MaxListed)] {
		c, holders := q.claim(), q.key.holders
		w := Wait{
			Key: q.key.name, Owner: owner, Position: q.index + 1, Since: c.Since, Shared: c.Shared, Limit: int(c.Limit),
			Pattern: c.Origin.Resource, Weight: c.Weight, Capacity: int(c.Slots), InUse: q.key.slotsUsed, blockers: q.key.blockers(c),
		}
		if len(holders) > 0 && holders[0].Shared {
			w.Readers, w.InUse = len(holders), 1
		}
		waits = append(waits, w)
	}
	return waits
}

func (cb *chainBuilder) followWaits(owner string, depth int) {
	cb.onPath[owner] = true
	cb.truncated = cb.truncated || len(cb.waits[owner]) > MaxListed
	seen := map[**locks.Claim]bool{} // by list of blockers: a group of workers may wait for one key many times
	for _, w := range cb.waitsOf(owner) {
		if len(w.blockers) == 0 || seen[&w.blockers[0]] {
			continue
		}
		seen[&w.blockers[0]] = true
		cb.truncated = cb.truncated || w.BlockersTruncated()
		for _, c := range w.distinctBlockers() {
			if len(cb.chain) == maxChainLinks {
				cb.truncated = true
				return
			}
			cb.chain = append(cb.chain, Link{w, depth, c, cb.blockerState(owner, c)})
			if _, followed := cb.onPath[c.Origin.Owner]; !followed && !c.Finished {
				cb.followWaits(c.Origin.Owner, depth+1)
			}
		}
	}
	cb.onPath[owner] = false
}

func (cb *chainBuilder) blockerState(waiter string, c *locks.Claim) State {
	switch blocker := c.Origin.Owner; {
	case c.Finished:
		return Root
	case blocker == waiter:
		return Self
	case cb.onPath[blocker] && cb.inOneDeadlock(waiter, blocker):
		return Cycle
	case len(cb.waits[blocker]) > 0:
		return Waiting
	}
	return Root
}

func (cb *chainBuilder) inOneDeadlock(a, b string) bool {
	if cb.deadlockOf == nil {
		cb.deadlockOf = cb.graph.deadlockOf()
	}
	return cb.deadlockOf[a] != 0 && cb.deadlockOf[a] == cb.deadlockOf[b]
}
