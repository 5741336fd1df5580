package waitgraph

import (
	"cmp"
	"slices"

	"holdfast/internal/locks"
)

const (
	maxBlockers = 100 // holders of one key that are named
	maxChain    = 100 // links in a chain
)

// Owner is what one owner holds and waits for, oldest first.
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

// Wait is a request in a queue.
type Wait struct {
	Key, Owner string
	Position   int // 1 = next
	Since      locks.Time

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

// BlockersTruncated reports whether BlockedBy has looked at only some of the holders.
func (w *Wait) BlockersTruncated() bool { return len(w.blockers) > maxBlockers }

func (w *Wait) distinctBlockers() (claims []*locks.Claim) {
	seen := map[string]bool{}
	for _, c := range w.blockers[:min(len(w.blockers), maxBlockers)] {
		if !seen[c.Origin.Owner] {
			seen[c.Origin.Owner], claims = true, append(claims, c)
		}
	}
	return claims
}

// Link says that a wait is blocked by a claim: a holder, or an exclusive waiter ahead of a shared one.
type Link struct {
	Wait
	Depth   int // 0 for the waits of the owner in question
	Blocker *locks.Claim
	State   State
}

// State says how a chain continues at a blocker.
type State string

const (
	Root    State = "root"    // it waits for nothing, or has no label to follow
	Waiting State = "waiting" // its own waits are in the chain
	Self    State = "self"    // it has the waiter's label
	Cycle   State = "cycle"   // it waits, perhaps through others, for this waiter
)

// Owner describes the owner that the scan was made for.
func (g *Graph) Owner(name string) Owner {
	holds, total := g.uncontended, len(g.uncontended)+g.unlisted
	t := tracer{waits: make(map[string][]queued, len(g.keys)), onPath: map[string]bool{}}
	for _, k := range g.keys {
		k.sort()
		for _, c := range k.holders {
			if c.Origin.Owner == name {
				total++
				if holds = append(holds, Hold{k.name, len(k.waiters), *c}); len(holds) == 2*MaxListed {
					holds = oldest(holds)
				}
			}
		}
		for i, c := range k.waiters {
			if owner := c.Origin.Owner; owner != "" {
				t.waits[owner] = append(t.waits[owner], queued{k, i})
			}
		}
	}
	t.follow(name, 0)
	return Owner{
		Holds: oldest(holds), HoldsTotal: total,
		Waits: t.waitsOf(name), WaitsTotal: len(t.waits[name]),
		Chain: t.chain, ChainTruncated: t.truncated,
	}
}

// oldest sorts holds and returns the first MaxListed.
func oldest(holds []Hold) []Hold {
	slices.SortFunc(holds, func(a, b Hold) int { return cmp.Compare(a.Token, b.Token) })
	return holds[:min(len(holds), MaxListed)]
}

// queued is a place in the queue of a key.
type queued struct {
	key   *key
	index int
}

func (q queued) claim() *locks.Claim { return q.key.waiters[q.index] }

// tracer builds a chain.
type tracer struct {
	waits     map[string][]queued // by owner
	onPath    map[string]bool     // has every owner followed so far; true until its links are complete
	chain     []Link
	truncated bool
}

func (t *tracer) waitsOf(owner string) (waits []Wait) {
	all := t.waits[owner]
	slices.SortFunc(all, func(a, b queued) int { return cmp.Or(cmp.Compare(a.claim().Since, b.claim().Since), a.index-b.index) })
	for _, q := range all[:min(len(all), MaxListed)] {
		waits = append(waits, Wait{q.key.name, owner, q.index + 1, q.claim().Since, q.key.blockers(q.claim())})
	}
	return waits
}

func (t *tracer) follow(owner string, depth int) {
	t.onPath[owner] = true
	t.truncated = t.truncated || len(t.waits[owner]) > MaxListed
	keys := map[string]bool{} // a pool of workers may wait for one key many times
	for _, w := range t.waitsOf(owner) {
		if keys[w.Key] {
			continue
		}
		keys[w.Key] = true
		t.truncated = t.truncated || w.BlockersTruncated()
		for _, c := range w.distinctBlockers() {
			if len(t.chain) == maxChain {
				t.truncated = true
				return
			}
			t.chain = append(t.chain, Link{w, depth, c, t.state(owner, c.Origin.Owner)})
			if _, followed := t.onPath[c.Origin.Owner]; !followed {
				t.follow(c.Origin.Owner, depth+1)
			}
		}
	}
	t.onPath[owner] = false
}

func (t *tracer) state(waiter, blocker string) State {
	switch {
	case blocker == waiter:
		return Self
	case t.onPath[blocker]:
		return Cycle
	case len(t.waits[blocker]) > 0:
		return Waiting
	}
	return Root
}
