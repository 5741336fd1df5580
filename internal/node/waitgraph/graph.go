// Package waitgraph analyses the wait-for graph of the lock table: what blocks an owner, and which
// owners appear to be deadlocked. It works on a copy of the contended keys, outside the node's
// mutex.
//
// An owner is only a label, and many threads may share one. The results are therefore advisory, and
// nothing acts on them automatically.
package waitgraph

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// MaxListed limits the length of each list in a result. Totals are always complete.
const MaxListed = 1000

// Graph is a copy of a table's claims. Fill it with Add, then call Owner or Deadlocks.
type Graph struct {
	scanTime   locks.Time
	minAge     time.Duration // of the claims of a deadlock
	keys       []*contendedKey
	keysByName map[string]*contendedKey

	// Holds on keys without waiters are capped, because an owner may have a million.
	uncontendedHolds []Hold // the first MaxListed; unlistedHolds counts the rest
	unlistedHolds    int
}

type contendedKey struct {
	name             string
	holders, waiters []*locks.Claim
	slotsUsed        int // the sum of the holders' weights

	blockersByPattern map[string][]*locks.Claim // of a pool; filled in as needed
}

// New returns an empty graph for a scan that begins at the given time.
func New(at locks.Time) *Graph {
	return &Graph{scanTime: at, minAge: MinAge, keysByName: map[string]*contendedKey{}}
}

// Add records a claim. Pass it as the callback of locks.Table.ScanClaims.
func (g *Graph) Add(name []byte, c locks.Claim) {
	switch {
	case c.Contended:
		g.findOrAddKey(name).add(c)
	case len(g.uncontendedHolds) < MaxListed:
		g.uncontendedHolds = append(g.uncontendedHolds, Hold{Key: string(name), Claim: c})
	default:
		g.unlistedHolds++
	}
}

func (g *Graph) findOrAddKey(name []byte) *contendedKey {
	k := g.keysByName[string(name)]
	if k == nil {
		k = &contendedKey{name: string(name)}
		g.keysByName[k.name], g.keys = k, append(g.keys, k)
	}
	return k
}

func (k *contendedKey) add(c locks.Claim) {
	if c.Token != 0 {
		k.holders, k.slotsUsed = append(k.holders, &c), k.slotsUsed+int(c.Weight)
	} else {
		k.waiters = append(k.waiters, &c)
	}
}

// sortClaims orders the holders by token and the waiters by queue position.
func (k *contendedKey) sortClaims() {
	slices.SortFunc(k.holders, func(a, b *locks.Claim) int { return cmp.Compare(a.Token, b.Token) })
	slices.SortFunc(k.waiters, func(a, b *locks.Claim) int { return int(int32(a.Arrival - b.Arrival)) })
}

// behindHead reports whether a waiter could hold the key beside its holders, and waits only because
// another owner's request, which cannot, heads the queue.
func (k *contendedKey) behindHead(w *locks.Claim) bool {
	head := k.waiters[0]
	return k.fits(w) && !k.fits(head) && head.Origin.Owner != "" && head.Origin.Owner != w.Origin.Owner
}

// fits reports whether the key has holders, and room for w beside them.
func (k *contendedKey) fits(w *locks.Claim) bool {
	if len(k.holders) == 0 || w.Origin.Resource != "" {
		return false
	}
	bothShared := w.Shared && k.holders[0].Shared
	return bothShared || k.slotsUsed+int(w.Weight) <= int(min(w.Slots, w.Limit))
}

// blockers returns the claims that a waiter waits for. Other waiters ahead of it delay it too,
// but they wait for the same holders.
func (k *contendedKey) blockers(w *locks.Claim) []*locks.Claim {
	switch {
	case w.Origin.Resource != "":
		return k.holdersOf(w.Origin.Resource)
	case k.behindHead(w):
		return k.waiters[:1]
	}
	return k.holders
}

// holdersOf returns the holders of a pool's enabled resources that match a pattern.
func (k *contendedKey) holdersOf(pattern string) []*locks.Claim {
	matching, known := k.blockersByPattern[pattern]
	if !known {
		for _, c := range k.holders {
			if !c.OutOfService && locks.Matches(pattern, c.Origin.Resource) {
				matching = append(matching, c)
			}
		}
		if k.blockersByPattern == nil {
			k.blockersByPattern = map[string][]*locks.Claim{}
		}
		k.blockersByPattern[pattern] = matching
	}
	return matching
}
