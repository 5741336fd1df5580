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

	mu              sync.Mutex // guards the fields below
	fences          map[string]*resourceFence
	idle            fenceHeap // fences that no call is using
	maxEvictedToken uint64    // the highest token that was evicted
}

const defaultResources = 1 << 16

// resourceFence is a Guard's state for one resource.
type resourceFence struct {
	resource  string
	writeLock chan struct{} // capacity 1; held during a write

	// Guarded by Guard.mu.
	token     uint64 // the highest token seen
	users     int    // calls in progress
	heapIndex int    // index in Guard.idle, while users is 0
}

// Do calls write unless the resource has seen a higher token. Writes to one resource run one at a time; ctx limits the
// wait for the previous one. Do the reads that write depends on inside it.
func (g *Guard) Do(ctx context.Context, resource string, token uint64, write func() error) error {
	m, err := g.raiseAndPin(resource, token)
	if err != nil {
		return err
	}
	defer g.unpin(m)
	select {
	case m.writeLock <- struct{}{}:
		defer func() { <-m.writeLock }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if highest := g.highestToken(m); token < highest { // a higher token arrived during the wait
		return &StaleError{resource, token, highest}
	}
	return write()
}

// Check is Do without the write, for a resource that has its own mutex. Hold that mutex from before
// Check until the write is done.
func (g *Guard) Check(resource string, token uint64) error {
	m, err := g.raiseAndPin(resource, token)
	if err == nil {
		g.unpin(m)
	}
	return err
}

// raiseAndPin raises the fence of a resource to token and protects it from eviction until unpin. It
// returns a *StaleError if token is too low.
func (g *Guard) raiseAndPin(resource string, token uint64) (*resourceFence, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m, highest := g.fences[resource], g.maxEvictedToken
	if m != nil {
		highest = m.token
	}
	if token == 0 || token < highest {
		return nil, &StaleError{resource, token, highest}
	}
	switch {
	case m == nil:
		m = &resourceFence{resource: resource, writeLock: make(chan struct{}, 1)}
		if g.fences == nil {
			g.fences = map[string]*resourceFence{}
		}
		g.fences[resource] = m
	case m.users == 0:
		heap.Remove(&g.idle, m.heapIndex)
	}
	m.token = token
	m.users++
	return m, nil
}

// unpin ends one use of m, and evicts idle fences beyond the limit.
func (g *Guard) unpin(m *resourceFence) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m.users--
	if m.users > 0 {
		return
	}
	heap.Push(&g.idle, m)
	for len(g.fences) > cmp.Or(g.Resources, defaultResources) && len(g.idle) > 0 {
		old := heap.Pop(&g.idle).(*resourceFence)
		delete(g.fences, old.resource)
		g.maxEvictedToken = max(g.maxEvictedToken, old.token)
	}
}

func (g *Guard) highestToken(m *resourceFence) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return m.token
}

// fenceHeap is a min-heap by token, for container/heap.
type fenceHeap []*resourceFence

func (h fenceHeap) Len() int           { return len(h) }
func (h fenceHeap) Less(i, j int) bool { return h[i].token < h[j].token }

func (h fenceHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = i, j
}

func (h *fenceHeap) Push(m any) {
	m.(*resourceFence).heapIndex = len(*h)
	*h = append(*h, m.(*resourceFence))
}

func (h *fenceHeap) Pop() any {
	last := len(*h) - 1
	m := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return m
}
