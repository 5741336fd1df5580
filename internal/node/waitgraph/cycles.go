package waitgraph

import (
	"math"
	"slices"
)

// cyclicComponents returns the strongly connected components that contain a cycle (Tarjan's
// algorithm). It is iterative, because clients control the length of a chain and so the recursion
// depth.
func cyclicComponents(roots []*vertex) (found [][]*vertex) {
	type frame struct {
		v    *vertex
		next int // index of the next edge in v.out
		base int // v's index in open
	}
	var path []frame
	var open []*vertex // visited, and not yet in a component
	order := 0
	visit := func(v *vertex) {
		order++
		v.visitOrder, v.lowLink = order, order
		path, open = append(path, frame{v: v, base: len(open)}), append(open, v)
	}
	for _, root := range roots {
		if root.visitOrder == 0 {
			visit(root)
		}
		for len(path) > 0 {
			f := &path[len(path)-1]
			if f.next < len(f.v.out) {
				switch e := f.v.out[f.next]; {
				case e.isCut || e.to.component != 0:
					f.next++
				case e.to.visitOrder == 0:
					visit(e.to) // this edge is examined again afterwards
				default:
					f.v.lowLink = min(f.v.lowLink, e.to.lowLink)
					f.next++
				}
				continue
			}
			if members := open[f.base:]; f.v.lowLink == f.v.visitOrder {
				for _, v := range members {
					v.component = f.v.visitOrder
				}
				open = open[:f.base]
				if len(members) > 1 {
					found = append(found, slices.Clone(members))
				}
			}
			path = path[:len(path)-1]
		}
	}
	return found
}

// isInComponent reports whether an edge is uncut and lies within one component.
func (e *edge) isInComponent() bool { return !e.isCut && e.from.component == e.to.component }

// newDeadlock builds a Deadlock from the vertices of a component.
func newDeadlock(members []*vertex) Deadlock {
	d := Deadlock{Since: math.MinInt64}
	var first *vertex
	for _, v := range members {
		if v.isOwner {
			d.Owners = append(d.Owners, v.name)
			if first == nil || v.name < first.name {
				first = v
			}
			continue
		}
		waits, holds := edgesInComponent(v.in), edgesInComponent(v.out)
		for _, e := range waits {
			if len(holds) > 1 || holds[0].to != e.from { // ignore an owner that waits only for itself
				d.Keys, d.Since = append(d.Keys, v.name), max(d.Since, e.since)
			}
		}
		for _, e := range holds {
			if len(waits) > 1 || waits[0].from != e.to {
				d.Since = max(d.Since, e.since)
			}
		}
	}
	slices.Sort(d.Owners)
	slices.Sort(d.Keys)
	d.Keys, d.Cycle = slices.Compact(d.Keys), shortestCycle(first)
	return d
}

func edgesInComponent(edges []*edge) []*edge {
	return slices.DeleteFunc(slices.Clone(edges), func(e *edge) bool { return !e.isInComponent() })
}

// shortestCycle returns a shortest cycle from start through another owner, found by breadth-first
// search.
func shortestCycle(start *vertex) []Step {
	blocked := map[*vertex]bool{} // the resources that start blocks
	for _, e := range start.in {
		blocked[e.from] = e.isInComponent()
	}
	via := map[*vertex]*edge{start: nil}
	for queue := []*vertex{start}; len(queue) > 0; queue = queue[1:] {
		for _, e := range queue[0].out {
			switch _, seen := via[e.to]; {
			case !e.isInComponent():
			case blocked[e.to] && e.from != start:
				return stepsTo(e, via)
			case !seen:
				via[e.to], queue = e, append(queue, e.to)
			}
		}
	}
	return nil
}

func stepsTo(last *edge, via map[*vertex]*edge) (steps []Step) {
	for e := last; e != nil; e = via[e.from] {
		if e.from.isOwner {
			steps = append(steps, Step{e.from.name, e.to.name})
		}
	}
	slices.Reverse(steps)
	return steps
}
