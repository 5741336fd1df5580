// Package waitgraph explains who waits for whom: what blocks an owner, and which owners
// appear to be deadlocked. It works on a copy of the contended keys, outside the node's mutex.
//
// An owner is only a label, and many threads may share one. The results are therefore
// advice for people, and nothing acts on them.
package waitgraph

import (
	"cmp"
	"slices"

	"holdfast/internal/locks"
)

// MaxListed bounds each list in a result. Totals are always complete.
const MaxListed = 1000

// Graph is a copy of claims. Fill it with Add, then call Owner or Deadlocks.
type Graph struct {
	at    locks.Time
	keys  []*key
	index map[string]*key

	// An owner may hold a million keys that nobody waits for.
	uncontended []Hold // the first MaxListed
	unlisted    int
}

type key struct {
	name             string
	holders, waiters []*locks.Claim
}

// New returns an empty graph for a scan that begins at the given time.
func New(at locks.Time) *Graph { return &Graph{at: at, index: map[string]*key{}} }

// Add takes a claim from locks.Table.ScanClaims.
func (g *Graph) Add(name []byte, c locks.Claim) {
	switch {
	case c.Contended:
		g.keyOf(name).add(c)
	case len(g.uncontended) < MaxListed:
		g.uncontended = append(g.uncontended, Hold{Key: string(name), Claim: c})
	default:
		g.unlisted++
	}
}

func (g *Graph) keyOf(name []byte) *key {
	k := g.index[string(name)]
	if k == nil {
		k = &key{name: string(name)}
		g.index[k.name], g.keys = k, append(g.keys, k)
	}
	return k
}

func (k *key) add(c locks.Claim) {
	if c.Token != 0 {
		k.holders = append(k.holders, &c)
	} else {
		k.waiters = append(k.waiters, &c)
	}
}

// sort orders the holders by token and the waiters by queue position.
func (k *key) sort() {
	slices.SortFunc(k.holders, func(a, b *locks.Claim) int { return cmp.Compare(a.Token, b.Token) })
	slices.SortFunc(k.waiters, func(a, b *locks.Claim) int { return int(int32(a.Arrival - b.Arrival)) })
}

// behindWriter reports whether a waiter could share the key with its holders, and waits only
// because another owner's exclusive request heads the queue.
func (k *key) behindWriter(w *locks.Claim) bool {
	head := k.waiters[0]
	return w.Shared && !head.Shared && len(k.holders) > 0 && k.holders[0].Shared &&
		head.Origin.Owner != "" && head.Origin.Owner != w.Origin.Owner
}

// blockers returns the claims that a waiter waits for. Other waiters ahead of it delay it too,
// but they wait for the same holders.
func (k *key) blockers(w *locks.Claim) []*locks.Claim {
	if k.behindWriter(w) {
		return k.waiters[:1]
	}
	return k.holders
}
