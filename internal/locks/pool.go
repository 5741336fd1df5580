package locks

import (
	"cmp"
	"container/list"
	"slices"
	"strings"
)

// A pool is a key with a list of named resources. Its claims are ordinary ones, whose Origin.Resource
// is a waiter's pattern or a holder's resource. The list is state of its own, which only EventList
// changes.

// Limits of a pool.
const (
	MaxResources      = 1000
	MaxResourceLength = 128 // bytes of a name
)

// resourceBytes is the most memory that a resource takes. It is charged in full when the resource is
// added, so that no limit refuses a disable.
const resourceBytes = 1024

// poolSlots, as keyEntry.slots, marks a pool.
const poolSlots = 0

func (e *keyEntry) isPool() bool { return e.slots == poolSlots }

// Resource is the replicated state of one name in a pool's list. Each add and each disable draws a
// token, by which a merge recognizes it: see merge_pool.go.
type Resource struct {
	Name     string
	Added    Token // 0 = not in the list
	Disabled Token // 0 = enabled, and the fields below are empty

	Reason, Owner, Identity string
	DisabledAt              int64 // Unix time in milliseconds
}

// resource is a name that is in the list, or was removed and still has its holder.
type resource struct {
	Resource
	holder uint32 // claim ID; 0 = none
	turn   uint64 // pool.lastTurn when it last became available
}

func (r *resource) isEnabled() bool { return r.Added != 0 && r.Disabled == 0 }

func (r *resource) isAvailable() bool { return r.holder == 0 && r.isEnabled() }

// pool is the part of a pool that is not in its keyEntry.
type pool struct {
	resources []*resource // sorted by name

	// Each waiter is also in a queue of its pattern, so that a handoff need not scan the key's queue.
	byName, byPrefix map[string]*list.List // of claim IDs; never empty
	queued           map[uint32]*list.Element

	// What servePool has yet to do. Only the active node uses these.
	lastTurn    uint64
	offeredTurn uint64 // no waiter matches an available resource up to this turn
	nextSuspect uint32 // the patterns from this waiter on may match nothing any more; 0 = none
}

// poolOf returns the pool of an entry that is a pool, or has no claims and becomes one.
func (t *Table) poolOf(k *keyEntry) *pool {
	if !k.isPool() {
		k.slots = poolSlots
		t.pools[k] = &pool{byName: map[string]*list.List{}, byPrefix: map[string]*list.List{}, queued: map[uint32]*list.Element{}}
	}
	return t.pools[k]
}

// resourcesOf returns the resources of any key.
func (t *Table) resourcesOf(k *keyEntry) []*resource {
	if !k.isPool() {
		return nil
	}
	return t.pools[k].resources
}

func (p *pool) search(name string) (i int, found bool) {
	return slices.BinarySearchFunc(p.resources, name, func(r *resource, name string) int { return cmp.Compare(r.Name, name) })
}

// find returns the resource with that name, or an unlisted one without a holder.
func (p *pool) find(name string) *resource {
	if i, found := p.search(name); found {
		return p.resources[i]
	}
	return &resource{Name: name}
}

// Matches reports whether a pattern, which is a name or a prefix followed by "*", matches a name.
func Matches(pattern, name string) bool {
	prefix, isWildcard := strings.CutSuffix(pattern, "*")
	return pattern == name || (isWildcard && strings.HasPrefix(name, prefix))
}

// matching returns the resources that match a pattern, including removed ones.
func (p *pool) matching(pattern string) []*resource {
	from, _ := p.search(strings.TrimSuffix(pattern, "*"))
	count, _ := slices.BinarySearchFunc(p.resources[from:], pattern, func(r *resource, pattern string) int {
		if Matches(pattern, r.Name) {
			return -1
		}
		return 1
	})
	return p.resources[from : from+count]
}

// hasMatch reports whether a resource in the list matches a pattern.
func (p *pool) hasMatch(pattern string) bool {
	return slices.ContainsFunc(p.matching(pattern), func(r *resource) bool { return r.Added != 0 })
}

// setResource gives a resource its state and its holder. It is the only way in which either changes.
func (t *Table) setResource(p *pool, state Resource, holder uint32) {
	i, found := p.search(state.Name)
	if found {
		t.countResource(p.resources[i], -1)
	} else {
		p.resources = slices.Insert(p.resources, i, new(resource))
	}
	r := p.resources[i]
	wasAvailable := r.isAvailable()
	r.Resource, r.holder = state, holder
	if r.Added == 0 && r.holder == 0 {
		p.resources = slices.Delete(p.resources, i, i+1)
		return
	}
	t.countResource(r, 1)
	if r.isAvailable() && !wasAvailable {
		p.lastTurn++
		r.turn = p.lastTurn
	}
}

// countResource adds a resource to the table's totals, or with sign -1 subtracts it.
func (t *Table) countResource(r *resource, sign int) {
	t.resourceCounts[r.state()] += sign
	t.resourceBytes += int64(sign * resourceBytes)
	t.checksum += uint64(sign) * mixHash(uint64(r.Added)^hashConstA, uint64(r.Disabled)^hashConstB)
}

// resourceOf returns a pooled waiter's pattern, or a pooled holder's resource.
func (t *Table) resourceOf(c *claim) string { return t.origins.at(c.origin).Resource }

// setHolder records that the resource of claim c has that holder, or none.
func (t *Table) setHolder(c *claim, holder uint32) {
	p := t.poolOf(t.entries.at(c.entry))
	t.setResource(p, p.find(t.resourceOf(c)).Resource, holder)
}

// queuesFor returns the map that has the queue of a pattern, and the pattern's key in it.
func (p *pool) queuesFor(pattern string) (queues map[string]*list.List, stem string) {
	if prefix, isWildcard := strings.CutSuffix(pattern, "*"); isWildcard {
		return p.byPrefix, prefix
	}
	return p.byName, pattern
}

// addToPatternQueue makes waiter id the last of its pattern, or the first.
func (t *Table) addToPatternQueue(id uint32, isFirst bool) {
	c := t.claims.at(id)
	p := t.poolOf(t.entries.at(c.entry))
	queues, stem := p.queuesFor(t.resourceOf(c))
	if queues[stem] == nil {
		queues[stem] = list.New()
	}
	p.queued[id] = queues[stem].PushBack(id)
	if isFirst {
		queues[stem].MoveToFront(p.queued[id])
	}
}

func (t *Table) removeFromPatternQueue(id uint32) {
	c := t.claims.at(id)
	p := t.pools[t.entries.at(c.entry)]
	queues, stem := p.queuesFor(t.resourceOf(c))
	queues[stem].Remove(p.queued[id])
	delete(p.queued, id)
	if p.nextSuspect == id {
		p.nextSuspect = c.next
	}
	if queues[stem].Len() == 0 {
		delete(queues, stem)
	}
}

// firstOf returns the oldest waiter of a pattern's queue, or 0 if the queue is nil.
func firstOf(queue *list.List) uint32 {
	if queue == nil {
		return 0
	}
	return queue.Front().Value.(uint32)
}

// reviewPool makes servePool assume nothing about a key's waiters, if it is a pool. They come from
// another node, which may have been interrupted in a handoff.
func (t *Table) reviewPool(k *keyEntry) {
	if k.isPool() {
		t.pools[k].offeredTurn = 0
		t.pools[k].nextSuspect = k.queueHead
	}
}
