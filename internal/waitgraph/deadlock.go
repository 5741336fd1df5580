package waitgraph

import (
	"cmp"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// MinAge is how long every hold and wait of a cycle must have existed; younger claims are ignored.
// This also makes it safe to scan a changing table, because all claims that count existed together
// when the scan began.
const MinAge = 5 * time.Second

// Deadlock is a group of owners that all wait for each other.
type Deadlock struct {
	Owners, Keys []string   // sorted
	Since        locks.Time // when the newest of its holds and waits began
	Cycle        []Step     // a shortest cycle through the first owner
}

// Step is one edge of a cycle: Owner waits for Key, and the next step's owner blocks that wait.
type Step struct{ Owner, Key string }

// Deadlocks returns the suspected deadlocks, oldest first.
//
// An owner is stuck if any of its waits is. A wait for a lock is stuck if another owner that
// blocks it is stuck; a wait for a semaphore, if stuck holders alone fill it. A deadlock is a strongly
// connected component of stuck waits with at least two owners.
func (g *Graph) Deadlocks() []Deadlock {
	owners, resources := g.waitForGraph()
	pruneUnstuck(resources)
	var found []Deadlock
	for _, members := range cyclicComponents(owners) {
		if d := newDeadlock(members); len(d.Owners) > 1 {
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
	name        string  // the owner label, or the key
	out, in     []*edge // an owner points to what it waits for, a resource to its blockers
	uncutEdges  int     // number of edges in out that are not cut
	excess      int     // for a resource: how many more blockers may progress while it stays stuck
	isOwner     bool
	canProgress bool // it is not stuck

	visitOrder, lowLink, component int // Tarjan's index, lowlink and component ID; 0 = unset
}

type edge struct {
	from, to *vertex
	since    locks.Time
	claims   int
	isCut    bool
}

// addEdge adds an edge for the resource being built. If the edge already exists, it keeps the older
// time.
func addEdge(from, to *vertex, since locks.Time) {
	recent := to.in
	if from.isOwner {
		recent = from.out
	}
	if n := len(recent); n > 0 && recent[n-1].from == from && recent[n-1].to == to {
		recent[n-1].since = min(recent[n-1].since, since)
		recent[n-1].claims++
		return
	}
	e := &edge{from: from, to: to, since: since, claims: 1}
	from.out, to.in = append(from.out, e), append(to.in, e)
	from.uncutEdges++
}

// isEligible reports whether a claim has an owner label and is at least MinAge old. A finished
// hold ends whatever its owner waits for, so it is not.
func (g *Graph) isEligible(c *locks.Claim) bool {
	return c.Origin.Owner != "" && !c.Finished && g.scanTime.Sub(c.Since) >= MinAge
}

// suspectOwners returns a vertex for each owner that both blocks and waits. Usually there are few.
func (g *Graph) suspectOwners() (owners []*vertex, byName map[string]*vertex) {
	byName = make(map[string]*vertex, len(g.keys)) // a nil value means that the owner blocks but does not wait
	for _, k := range g.keys {
		k.sortClaims()
		for _, c := range k.holders {
			byName[c.Origin.Owner] = nil
		}
		if slices.ContainsFunc(k.waiters, k.behindWriter) {
			byName[k.waiters[0].Origin.Owner] = nil
		}
	}
	for _, k := range g.keys {
		for _, c := range k.waiters {
			if v, blocks := byName[c.Origin.Owner]; blocks && v == nil && g.isEligible(c) {
				v = &vertex{name: c.Origin.Owner, isOwner: true}
				byName[v.name], owners = v, append(owners, v)
			}
		}
	}
	return owners, byName
}

// waitForGraph builds the graph. Each key yields up to two resources: its holders, and the
// exclusive waiter at the head of its queue.
func (g *Graph) waitForGraph() (owners, resources []*vertex) {
	owners, byName := g.suspectOwners()
	for _, k := range g.keys {
		for _, behindWriter := range []bool{false, true} {
			var r *vertex
			for _, w := range k.waiters {
				if k.behindWriter(w) != behindWriter || !g.isEligible(w) || byName[w.Origin.Owner] == nil {
					continue
				}
				if r == nil {
					r = g.newResource(k, w, byName)
					resources = append(resources, r)
				}
				addEdge(byName[w.Origin.Owner], r, w.Since)
			}
		}
	}
	return owners, resources
}

func (g *Graph) newResource(k *contendedKey, waiter *locks.Claim, byName map[string]*vertex) *vertex {
	capacity := waiter.Slots
	if head := k.waiters[0]; g.scanTime.Sub(head.Since) >= MinAge { // a resize to fewer slots holds up the whole queue
		capacity = min(capacity, head.Limit)
	}
	r := &vertex{name: k.name, excess: -int(capacity)}
	for _, c := range k.blockers(waiter) {
		if owner := byName[c.Origin.Owner]; owner != nil && g.isEligible(c) {
			addEdge(r, owner, c.Since)
			r.excess++
		}
	}
	r.canProgress = r.excess < 0
	return r
}

// pruneUnstuck cuts the edges to everything that can make progress, until only stuck waits remain.
func pruneUnstuck(resources []*vertex) {
	var pending []*edge
	examine := func(v *vertex) {
		if v.canProgress {
			pending = append(pending, v.in...)
		} else if !v.isOwner && v.uncutEdges == 1 {
			pending = append(pending, selfWaits(v)...)
		}
	}
	for _, r := range resources {
		examine(r)
	}
	for len(pending) > 0 {
		e := pending[len(pending)-1]
		if pending = pending[:len(pending)-1]; e.isCut {
			continue
		}
		e.isCut = true
		if v := e.from; !v.canProgress {
			v.uncutEdges--
			v.excess -= e.claims
			v.canProgress = v.uncutEdges == 0 || !v.isOwner && v.excess < 0
			examine(v)
		}
	}
}

// selfWaits returns the wait of a resource's only remaining blocker for that same resource, if any.
func selfWaits(r *vertex) []*edge {
	blocker := r.out[slices.IndexFunc(r.out, func(e *edge) bool { return !e.isCut })].to
	if i := slices.IndexFunc(r.in, func(e *edge) bool { return e.from == blocker }); i >= 0 {
		return r.in[i : i+1]
	}
	return nil
}
