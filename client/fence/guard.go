package fence

import (
	"cmp"
	"container/heap"
	"context"
	"sync"
)

// Guard fences resources that are reached only through this process. The zero value is ready for concurrent use.
//
// Its state is lost on restart. If the resource outlives the process, store the fence with the resource.
type Guard struct {
	// Resources is how many resources are remembered (0 means 65,536), at about 200 bytes plus the name each. Set it
	// before the first use. Beyond it, those with the lowest tokens are evicted, and an unknown resource refuses tokens
	// below any evicted one. A stale holder is therefore never accepted, but a very old valid one may be refused.
	Resources int

	mu    sync.Mutex // guards what follows
	known map[string]*mark
	idle  lowestFirst // marks that no call uses
	floor uint64      // the highest token that was forgotten
}

const defaultResources = 1 << 16

// mark is what is known of one resource.
type mark struct {
	resource string
	turn     chan struct{} // one slot: who has it writes

	// Guarded by Guard.mu.
	token uint64 // the highest
	users int    // calls that are under way
	place int    // in Guard.idle, while users is 0
}

// Do calls write unless the resource has seen a higher token. Writes to one resource run one at a time; ctx limits the
// wait for the previous one. Do the reads that write depends on inside it.
func (g *Guard) Do(ctx context.Context, resource string, token uint64, write func() error) error {
	m, err := g.enter(resource, token)
	if err != nil {
		return err
	}
	defer g.leave(m)
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if highest := g.highest(m); token < highest { // it came while this one waited
		return &StaleError{resource, token, highest}
	}
	return write()
}

// Check is Do without the writing, for a resource with a mutex of its own: hold
// that from before Check until the write is done.
func (g *Guard) Check(resource string, token uint64) error {
	m, err := g.enter(resource, token)
	if err == nil {
		g.leave(m)
	}
	return err
}

// enter raises the fence of a resource, or refuses.
func (g *Guard) enter(resource string, token uint64) (*mark, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m, highest := g.known[resource], g.floor
	if m != nil {
		highest = m.token
	}
	if token == 0 || token < highest {
		return nil, &StaleError{resource, token, highest}
	}
	switch {
	case m == nil:
		m = &mark{resource: resource, turn: make(chan struct{}, 1)}
		if g.known == nil {
			g.known = map[string]*mark{}
		}
		g.known[resource] = m
	case m.users == 0:
		heap.Remove(&g.idle, m.place)
	}
	m.token = token
	m.users++
	return m, nil
}

// leave ends a use, and forgets what is too much.
func (g *Guard) leave(m *mark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.users--; m.users > 0 {
		return
	}
	heap.Push(&g.idle, m)
	for len(g.known) > cmp.Or(g.Resources, defaultResources) && len(g.idle) > 0 {
		old := heap.Pop(&g.idle).(*mark)
		delete(g.known, old.resource)
		g.floor = max(g.floor, old.token)
	}
}

func (g *Guard) highest(m *mark) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return m.token
}

// lowestFirst is a heap for container/heap.
type lowestFirst []*mark

func (h lowestFirst) Len() int           { return len(h) }
func (h lowestFirst) Less(i, j int) bool { return h[i].token < h[j].token }

func (h lowestFirst) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *lowestFirst) Push(m any) {
	m.(*mark).place = len(*h)
	*h = append(*h, m.(*mark))
}

func (h *lowestFirst) Pop() any {
	last := len(*h) - 1
	m := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return m
}
