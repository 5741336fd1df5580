package waitgraph

import (
	"math"
	"slices"
)

// components returns the strongly connected components that have a cycle (Tarjan's algorithm).
// It keeps its own stack, because clients decide how long a chain is.
func components(roots []*vertex) (found [][]*vertex) {
	type frame struct {
		v    *vertex
		next int // in v.out
		base int // v's place in open
	}
	var path []frame
	var open []*vertex // visited, and not yet in a component
	order := 0
	visit := func(v *vertex) {
		order++
		v.order, v.low = order, order
		path, open = append(path, frame{v: v, base: len(open)}), append(open, v)
	}
	for _, root := range roots {
		if root.order == 0 {
			visit(root)
		}
		for len(path) > 0 {
			f := &path[len(path)-1]
			if f.next < len(f.v.out) {
				switch e := f.v.out[f.next]; {
				case e.cut || e.to.component != 0:
					f.next++
				case e.to.order == 0:
					visit(e.to) // and look at this edge again afterwards
				default:
					f.v.low = min(f.v.low, e.to.low)
					f.next++
				}
				continue
			}
			if members := open[f.base:]; f.v.low == f.v.order {
				for _, v := range members {
					v.component = f.v.order
				}
				if open = open[:f.base]; len(members) > 1 {
					found = append(found, slices.Clone(members))
				}
			}
			path = path[:len(path)-1]
		}
	}
	return found
}

// inner reports whether an edge lies within a component.
func (e *edge) inner() bool { return !e.cut && e.from.component == e.to.component }

// describe turns a component into a Deadlock.
func describe(members []*vertex) Deadlock {
	d := Deadlock{Since: math.MinInt64}
	var first *vertex
	for _, v := range members {
		if v.isOwner {
			if d.Owners = append(d.Owners, v.name); first == nil || v.name < first.name {
				first = v
			}
			continue
		}
		waits, holds := innerEdges(v.in), innerEdges(v.out)
		for _, e := range waits {
			if len(holds) > 1 || holds[0].to != e.from { // not only for itself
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

func innerEdges(edges []*edge) []*edge {
	return slices.DeleteFunc(slices.Clone(edges), func(e *edge) bool { return !e.inner() })
}

// shortestCycle searches breadth first for a way back to start through another owner.
func shortestCycle(start *vertex) []Step {
	blocked := map[*vertex]bool{} // the resources that start blocks
	for _, e := range start.in {
		blocked[e.from] = e.inner()
	}
	via := map[*vertex]*edge{start: nil}
	for queue := []*vertex{start}; len(queue) > 0; queue = queue[1:] {
		for _, e := range queue[0].out {
			switch _, seen := via[e.to]; {
			case !e.inner():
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
