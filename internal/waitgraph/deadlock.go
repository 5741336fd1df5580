package waitgraph

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// MinAge is how long every hold and wait of a cycle must have existed. Younger claims are
// ignored. That also makes a scan of a changing table safe: all claims that count existed
// together when it began.
const MinAge = 5 * time.Second

// Deadlock is a group of owners that all wait for each other.
type Deadlock struct {
	Owners, Keys []string   // sorted
	Since        locks.Time // when the newest of its holds and waits began
	Cycle        []Step     // a shortest cycle through the first owner
}

// Step says that an owner waits for a key, at which the owner of the next step blocks it.
type Step struct{ Owner, Key string }

// Deadlocks returns the suspected deadlocks, oldest first.
//
// An owner is stuck if any of its waits is. A wait for a lock is stuck if another owner that
// blocks it is stuck; a wait for a semaphore, if all other holders are. A deadlock is a strongly
// connected component of stuck waits with at least two owners.
func (g *Graph) Deadlocks() []Deadlock {
	owners, resources := g.waitForGraph()
	reduce(resources)
	var found []Deadlock
	for _, members := range components(owners) {
		if d := describe(members); len(d.Owners) > 1 {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b Deadlock) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Owners[0], b.Owners[0]))
	})
	return found
}

// vertex is an owner, or a resource that owners wait for. Going through resources keeps the
// graph linear in size when many owners wait for many holders.
type vertex struct {
	name      string  // the label, or the key
	out, in   []*edge // an owner points to what it waits for, a resource to its blockers
	live      int     // edges in out that are not cut
	isOwner   bool
	semaphore bool // one free holder unblocks it
	free      bool // it can make progress

	order, low, component int // see components
}

type edge struct {
	from, to *vertex
	since    locks.Time
	cut      bool
}

// connect adds an edge, or keeps the older time if the resource being built already has it.
func connect(from, to *vertex, since locks.Time) {
	recent := to.in
	if from.isOwner {
		recent = from.out
	}
	if n := len(recent); n > 0 && recent[n-1].from == from && recent[n-1].to == to {
		recent[n-1].since = min(recent[n-1].since, since)
		return
	}
	e := &edge{from: from, to: to, since: since}
	from.out, to.in = append(from.out, e), append(to.in, e)
	from.live++
}

func (g *Graph) counts(c *locks.Claim) bool {
	return c.Origin.Owner != "" && g.at.Sub(c.Since) >= MinAge
}

// suspects returns a vertex for each owner that both blocks and waits. Usually there are few.
func (g *Graph) suspects() (owners []*vertex, byName map[string]*vertex) {
	byName = make(map[string]*vertex, len(g.keys)) // nil: it only blocks
	for _, k := range g.keys {
		k.sort()
		for _, c := range k.holders {
			byName[c.Origin.Owner] = nil
		}
		if slices.ContainsFunc(k.waiters, k.behindWriter) {
			byName[k.waiters[0].Origin.Owner] = nil
		}
	}
	for _, k := range g.keys {
		for _, c := range k.waiters {
			if v, blocks := byName[c.Origin.Owner]; blocks && v == nil && g.counts(c) {
				v = &vertex{name: c.Origin.Owner, isOwner: true}
				byName[v.name], owners = v, append(owners, v)
			}
		}
	}
	return owners, byName
}

// waitForGraph makes up to two resources of each key: its holders, and the head of its queue.
func (g *Graph) waitForGraph() (owners, resources []*vertex) {
	owners, byName := g.suspects()
	for _, k := range g.keys {
		for _, behindWriter := range []bool{false, true} {
			var r *vertex
			for _, w := range k.waiters {
				if k.behindWriter(w) != behindWriter || !g.counts(w) || byName[w.Origin.Owner] == nil {
					continue
				}
				if r == nil {
					r = g.resource(k, w, byName)
					resources = append(resources, r)
				}
				connect(byName[w.Origin.Owner], r, w.Since)
			}
		}
	}
	return owners, resources
}

func (g *Graph) resource(k *key, waiter *locks.Claim, byName map[string]*vertex) *vertex {
	r := &vertex{name: k.name, semaphore: waiter.Slots > 1}
	taken := 0
	for _, c := range k.blockers(waiter) {
		if owner := byName[c.Origin.Owner]; owner != nil && g.counts(c) {
			connect(r, owner, c.Since)
			taken++
		}
	}
	r.free = taken < int(waiter.Slots)
	return r
}

// reduce cuts the edges to everything that can make progress, until only stuck waits remain.
func reduce(resources []*vertex) {
	var pending []*edge
	examine := func(v *vertex) {
		if v.free {
			pending = append(pending, v.in...)
		} else if !v.isOwner && v.live == 1 {
			pending = append(pending, selfWaits(v)...)
		}
	}
	for _, r := range resources {
		examine(r)
	}
	for len(pending) > 0 {
		e := pending[len(pending)-1]
		if pending = pending[:len(pending)-1]; e.cut {
			continue
		}
		e.cut = true
		if v := e.from; !v.free {
			v.live--
			v.free = v.live == 0 || v.semaphore
			examine(v)
		}
	}
}

// selfWaits returns the wait of a resource's only remaining blocker for that same resource, if any.
func selfWaits(r *vertex) []*edge {
	blocker := r.out[slices.IndexFunc(r.out, func(e *edge) bool { return !e.cut })].to
	if i := slices.IndexFunc(r.in, func(e *edge) bool { return e.from == blocker }); i >= 0 {
		return r.in[i : i+1]
	}
	return nil
}
