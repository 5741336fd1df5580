package waitgraph

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast/internal/locks"
)

// MinAge is how long every hold and wait of a cycle must have existed; younger claims are ignored.
// This also makes it safe to scan a changing table, because all claims that count existed together
// when the scan began.
const MinAge = 5 * time.Second

// MinProcessAge replaces MinAge for the claims of a program that has its default label. All its
// requests share that label, so independent ones can look like a cycle for as long as they run.
const MinProcessAge = time.Minute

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
// blocks it is stuck; a wait for a semaphore, if stuck holders alone leave no room for its first
// waiter; a wait on a pool, if each enabled resource that it matches has a stuck holder. A deadlock is a strongly connected component of stuck waits with at least two owners.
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

// deadlockOf numbers the deadlocks from 1, and maps their owners to those numbers. It does not wait for
// MinAge, so that a chain shows a cycle at once.
func (g *Graph) deadlockOf() map[string]int {
	impatient := *g
	impatient.minAge = 0
	numbers := map[string]int{}
	for i, d := range impatient.Deadlocks() {
		for _, owner := range d.Owners {
			numbers[owner] = i + 1
		}
	}
	return numbers
}

// vertex is an owner, or a resource that owners wait for. Going through resources keeps the
// graph linear in size when many owners wait for many holders.
type vertex struct {
	name        string  // the owner label, or the key
	out, in     []*edge // an owner points to what it waits for, a resource to its blockers
	uncutEdges  int     // number of edges in out that are not cut
	isOwner     bool
	canProgress bool // it is not stuck

	// Resources only. Their edges are sorted by limit.
	slots      int    // the first waiter's weight, plus those of the edges that are not cut
	limit      uint16 // the first waiter's
	firstUncut int    // index in out
	// toHead leads from a semaphore's later waiters to its first. They may be granted together with that
	// one, so they depend on its owner only while the holders leave it no room.
	toHead []*edge

	visitOrder, lowLink, component int // Tarjan's index, lowlink and component ID; 0 = unset
}

type edge struct {
	from, to *vertex
	since    locks.Time
	weight   int    // the sum over its claims
	limit    uint16 // the lowest among its claims
	isCut    bool
}

// hasRoom reports whether a resource could be granted once only its uncut blockers remain.
func (r *vertex) hasRoom() bool {
	if r.uncutEdges == 0 {
		return true
	}
	for r.out[r.firstUncut].isCut {
		r.firstUncut++
	}
	return r.slots <= int(min(r.limit, r.out[r.firstUncut].limit))
}

// addEdge adds an edge for claim c of the resource being built. If the edge already exists, it keeps
// the older time.
func addEdge(from, to *vertex, c *locks.Claim) {
	recent := to.in
	if from.isOwner {
		recent = from.out
	}
	if n := len(recent); n > 0 && recent[n-1].from == from && recent[n-1].to == to {
		e := recent[n-1]
		e.since = min(e.since, c.Since)
		e.weight = e.weight + int(c.Weight)
		e.limit = min(e.limit, c.Limit)
		return
	}
	e := &edge{from: from, to: to, since: c.Since, weight: int(c.Weight), limit: c.Limit}
	from.out, to.in = append(from.out, e), append(to.in, e)
	from.uncutEdges++
}

// isEligible reports whether a claim has an owner label and is old enough. A finished
// hold ends whatever its owner waits for, so it is not.
func (g *Graph) isEligible(c *locks.Claim) bool {
	age := g.scanTime.Sub(c.Since)
	if c.Origin.Owner == "" || c.Finished || age < g.minAge {
		return false
	}
	return age >= MinProcessAge || !isProcessLabel(c.Origin.Owner)
}

// isProcessLabel reports whether a label has the clients' default form, host/program:pid. The CLI's
// does not count, because it stands for one job.
func isProcessLabel(label string) bool {
	_, process, _ := strings.Cut(label, "/")
	withoutPID := strings.TrimRight(process, "0123456789")
	program, hasColon := strings.CutSuffix(withoutPID, ":")
	isCLI := strings.TrimSuffix(program, ".exe") == "holdfast"
	return hasColon && withoutPID != process && !isCLI && !strings.Contains(program, "/")
}

// suspectOwners returns a vertex for each owner that both blocks and waits. Usually there are few.
func (g *Graph) suspectOwners() (owners []*vertex, byName map[string]*vertex) {
	byName = make(map[string]*vertex, len(g.keys)) // a nil value means that the owner blocks but does not wait
	for _, k := range g.keys {
		k.sortClaims()
		for _, c := range k.holders {
			byName[c.Origin.Owner] = nil
		}
		if slices.ContainsFunc(k.waiters, k.behindHead) {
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
// waiter at the head of its queue, for those that would fit beside the holders. A pool yields one for
// each pattern.
func (g *Graph) waitForGraph() (owners, resources []*vertex) {
	owners, byName := g.suspectOwners()
	for _, k := range g.keys {
		if len(k.waiters) > 0 && k.waiters[0].Origin.Resource != "" {
			resources = append(resources, g.poolResources(k, byName)...)
			continue
		}
		var holders *vertex
		for _, behindHead := range []bool{false, true} {
			var r *vertex
			for _, w := range k.waiters {
				if k.behindHead(w) != behindHead || !g.isEligible(w) || byName[w.Origin.Owner] == nil {
					continue
				}
				if r == nil {
					r = g.newResource(k, w, byName)
					resources = append(resources, r)
				}
				addEdge(byName[w.Origin.Owner], r, w)
			}
			if !behindHead {
				holders = r
			} else if r != nil && holders != nil && !k.holders[0].Shared {
				holders.toHead = r.out
			}
		}
	}
	return owners, resources
}

// poolResources treats the resources that match a pattern as a semaphore whose slots are all taken.
func (g *Graph) poolResources(k *contendedKey, byName map[string]*vertex) (resources []*vertex) {
	byPattern := map[string]*vertex{}
	for _, w := range k.waiters {
		if !g.isEligible(w) || byName[w.Origin.Owner] == nil {
			continue
		}
		r := byPattern[w.Origin.Resource]
		if r == nil {
			r = g.newResource(k, w, byName)
			r.limit = uint16(len(k.blockers(w)))
			for _, e := range r.out {
				e.limit = r.limit
			}
			r.canProgress = r.hasRoom()
			byPattern[w.Origin.Resource], resources = r, append(resources, r)
		}
		addEdge(byName[w.Origin.Owner], r, w)
	}
	return resources
}

func (g *Graph) newResource(k *contendedKey, waiter *locks.Claim, byName map[string]*vertex) *vertex {
	r := &vertex{name: k.name, slots: 1, limit: locks.MaxHolders}
	switch head := k.waiters[0]; {
	case k.behindHead(waiter):
		r.limit = 0 // nothing passes the head
	case g.scanTime.Sub(head.Since) >= g.minAge: // a weight, or a resize to fewer slots, holds up the whole queue
		r.slots, r.limit = int(head.Weight), head.Limit
	}
	for _, c := range k.blockers(waiter) {
		if owner := byName[c.Origin.Owner]; owner != nil && g.isEligible(c) {
			addEdge(r, owner, c)
			r.slots += int(c.Weight)
		}
	}
	slices.SortStableFunc(r.out, func(a, b *edge) int { return cmp.Compare(a.limit, b.limit) })
	r.canProgress = r.hasRoom()
	return r
}

// pruneUnstuck cuts the edges to everything that can make progress, until only stuck waits remain.
func pruneUnstuck(resources []*vertex) {
	var pending []*edge
	examine := func(v *vertex) {
		if v.canProgress {
			pending = append(pending, v.in...)
			pending = append(pending, v.toHead...)
		} else if !v.isOwner && v.uncutEdges == 1 {
			pending = append(pending, selfWaits(v)...)
		}
	}
	for _, r := range resources {
		examine(r)
	}
	for len(pending) > 0 {
		e := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if e.isCut {
			continue
		}
		e.isCut = true
		if v := e.from; !v.canProgress {
			v.uncutEdges--
			v.slots -= e.weight
			v.canProgress = v.uncutEdges == 0 || (!v.isOwner && v.hasRoom())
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
