package client

import (
	"sync/atomic"

	"holdfast/wire"
)

// Many requests that one caller sends together and waits for together.

// maxTogether bounds how many requests one caller has under way at once. More
// would gain nothing, and a server refuses more than 65,536.
const maxTogether = 1024

// group is their calls. The last answer wakes the caller, not each.
type group struct {
	calls []*call
	left  atomic.Int32 // calls that the reader has not done with yet
	// One of them was to be roused: their caller is to stop waiting.
	roused atomic.Bool
	done   chan struct{} // one slot
	broken bool          // not to be used again: a call has another owner, was roused, or has a result with more than numbers
}

// newGroup makes a group of n calls, number i about key(i).
func (c *Client) newGroup(n int, key func(i int) string) *group {
	g, _ := c.groups.Get().(*group)
	if g == nil {
		g = &group{done: make(chan struct{}, 1)}
	}
	for g.calls = g.calls[:min(n, cap(g.calls))]; len(g.calls) < n; {
		g.calls = append(g.calls, nil)
	}
	for i, cl := range g.calls {
		if cl == nil {
			cl = &call{group: g}
			g.calls[i] = cl
		}
		cl.key = append(cl.key[:0], key(i)...)
		cl.pingEvery, cl.limit, cl.named = 0, 0, false
	}
	g.left.Store(int32(n))
	return g
}

// recycle takes back a group whose caller is through with it.
func (c *Client) recycle(g *group) {
	if !g.broken {
		c.groups.Put(g)
	}
}

// tell notes that the reader is done with one of the calls.
func (g *group) tell() {
	if g.left.Add(-1) == 0 {
		g.wake()
	}
}

func (g *group) rouse() {
	g.roused.Store(true)
	g.wake()
}

func (g *group) wake() {
	select {
	case g.done <- struct{}{}:
	default:
	}
}

// wait waits until all are answered, stop is closed or the caller is roused.
func (g *group) wait(stop <-chan struct{}) (answered bool) {
	for g.left.Load() > 0 {
		if g.roused.Load() {
			return false
		}
		select {
		case <-g.done:
		case <-stop:
			return false
		}
	}
	return !g.roused.Load()
}

// leave ends the waiting: giveUp gives a call to another owner, or says that it
// was answered after all. Its place in calls is nil then.
func (g *group) leave(giveUp func(i int, cl *call) bool) {
	g.broken = true
	for i, cl := range g.calls {
		if giveUp(i, cl) {
			g.calls[i] = nil
			g.left.Add(-1)
		}
	}
	for g.left.Load() > 0 { // the answers are there: the reader is just about to tell
		<-g.done
	}
}

// sendAll queues the requests of g, for which fill completes r each time. What
// could not be sent has its result at once.
func (n *conn) sendAll(g *group, now instant, r *wire.Request, fill func(i int, cl *call)) {
	n.mu.Lock()
	for i, cl := range g.calls {
		fill(i, cl)
		if err := n.enqueueLocked(cl, r, now); err != nil {
			n.unlockAndWrite()
			n.unsentFrom(g, i, err)
			return
		}
		if len(n.out) >= gatherBytes && i < len(g.calls)-1 {
			n.unlockAndWriteNow()
			n.mu.Lock()
		}
	}
	n.unlockAndWriteNow()
}

// unsentFrom answers the calls of g from number i on.
func (n *conn) unsentFrom(g *group, i int, why error) {
	res, _ := n.c.unsent(n, why) // the result has the error too
	for _, cl := range g.calls[i:] {
		cl.id, cl.res = 0, res
		g.tell()
	}
}
