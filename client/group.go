package client

import (
	"sync/atomic"

	"holdfast/wire"
)

// maxBatchSize limits how many requests one caller has in flight. More would gain nothing, and a
// server refuses more than 65,536.
const maxBatchSize = 1024

// callGroup is a batch of calls that one caller sends and waits for together. Only the last
// response wakes the caller.
type callGroup struct {
	calls     []*call
	remaining atomic.Int32 // calls that the reader has not finished
	// A call was interrupted, so the caller must stop waiting.
	interrupted atomic.Bool
	done        chan struct{} // capacity 1
	noReuse     bool          // a call was withdrawn or interrupted, or its result has an error or redirect
}

// newGroup returns a group of n calls, in which call i is for key(i).
func (c *Client) newGroup(n int, key func(i int) string) *callGroup {
	g, _ := c.groups.Get().(*callGroup)
	if g == nil {
		g = &callGroup{done: make(chan struct{}, 1)}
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
		cl.pingEvery = 0
		cl.deadline = 0
		cl.userTicket = false
	}
	g.remaining.Store(int32(n))
	return g
}

// recycleGroup returns g to the pool if it can be reused.
func (c *Client) recycleGroup(g *callGroup) {
	if !g.noReuse {
		c.groups.Put(g)
	}
}

// callDone records that the reader has finished one of the calls.
func (g *callGroup) callDone() {
	if g.remaining.Add(-1) == 0 {
		g.wake()
	}
}

func (g *callGroup) interrupt() {
	g.interrupted.Store(true)
	g.wake()
}

func (g *callGroup) wake() {
	select {
	case g.done <- struct{}{}:
	default:
	}
}

// wait blocks until all calls are answered, stop is closed or a call is interrupted.
func (g *callGroup) wait(stop <-chan struct{}) (answered bool) {
	for g.remaining.Load() > 0 {
		if g.interrupted.Load() {
			return false
		}
		select {
		case <-g.done:
		case <-stop:
			return false
		}
	}
	return !g.interrupted.Load()
}

// abandon stops waiting for the calls. giveUp hands a call to a handler, which sets its element of
// calls to nil, or returns false if it was already answered.
func (g *callGroup) abandon(giveUp func(i int, cl *call) bool) {
	g.noReuse = true
	for i, cl := range g.calls {
		if giveUp(i, cl) {
			g.calls[i] = nil
			g.remaining.Add(-1)
		}
	}
	for g.remaining.Load() > 0 { // these are answered, and the reader is about to signal them
		<-g.done
	}
}

// sendAll queues the requests of g, calling fill to complete r for each. A call that cannot be sent
// gets its result immediately.
func (n *conn) sendAll(g *callGroup, now instant, r *wire.Request, fill func(i int, cl *call)) {
	n.mu.Lock()
	for i, cl := range g.calls {
		fill(i, cl)
		if err := n.enqueueLocked(cl, r, now); err != nil {
			n.unlockAndWrite()
			n.failUnsent(g, i, err)
			return
		}
		if len(n.out) >= flushThresholdBytes && i < len(g.calls)-1 {
			n.unlockAndWriteNow()
			n.mu.Lock()
		}
	}
	n.unlockAndWriteNow()
}

// failUnsent fails the calls of g from index i on.
func (n *conn) failUnsent(g *callGroup, i int, reason error) {
	res, _ := n.c.unsentResult(n, reason) // res carries the error too
	for _, cl := range g.calls[i:] {
		cl.id, cl.res = 0, res
		g.callDone()
	}
}
