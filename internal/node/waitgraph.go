package node

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
	"holdfast/internal/node/history"
	"holdfast/internal/node/waitgraph"
)

// Owner describes what an owner holds and waits for, among the keys that caller may read.
func (n *Node) Owner(name string, caller *auth.Caller) waitgraph.Owner {
	n.scanMu.Lock()
	defer n.scanMu.Unlock()
	o := n.buildWaitGraph(name, caller).Owner(name)
	for i := range o.Waits {
		if w := &o.Waits[i]; w.Pattern != "" {
			n.mu.Lock()
			w.Disabled = n.table.DisabledMatch([]byte(w.Key), w.Pattern)
			n.mu.Unlock()
		}
	}
	return o
}

// FindDeadlocks searches the keys that caller may read for suspected deadlocks.
func (n *Node) FindDeadlocks(caller *auth.Caller) []waitgraph.Deadlock {
	if n.waiterCount() < 2 {
		return nil
	}
	n.scanMu.Lock()
	defer n.scanMu.Unlock()
	return n.buildWaitGraph("", caller).Deadlocks()
}

// HotKeys ranks the keys that match q by their history and by the waits in progress.
func (n *Node) HotKeys(q history.Query) history.HotKeys {
	var waiting map[string]time.Duration
	if n.History().Enabled() && n.waiterCount() > 0 {
		waiting = n.timeWaited()
	}
	return n.History().Hot(q, waiting)
}

// timeWaited returns how long the waiters of each key have waited so far, in total.
func (n *Node) timeWaited() map[string]time.Duration {
	n.scanMu.Lock()
	defer n.scanMu.Unlock()
	now, sums := n.clock.now(), map[string]time.Duration{}
	n.scanClaims("", func(key []byte, c *locks.Claim) {
		if c.Token == 0 {
			sums[string(key)] += max(now.Sub(c.Since), 0)
		}
	})
	return sums
}

func (n *Node) waiterCount() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table.Stats().Waiters
}

// buildWaitGraph copies the contended keys and the holds of one owner into a graph. n.scanMu must
// be held, so only one graph exists at a time.
func (n *Node) buildWaitGraph(owner string, caller *auth.Caller) *waitgraph.Graph {
	g := waitgraph.New(n.clock.now())
	n.scanClaims(owner, func(key []byte, c *locks.Claim) {
		if caller.May(auth.Read, key) {
			g.Add(key, *c)
		}
	})
	return g
}

// scanClaims calls visit for the claims on contended keys and those of one owner. Under the mutex it
// only fills reused buffers, one chunk at a time, so visit must not keep its arguments.
func (n *Node) scanClaims(owner string, visit func(key []byte, c *locks.Claim)) {
	type copied struct {
		key   []byte
		claim locks.Claim
	}
	var keys []byte
	var chunk []copied
	collect := func(key []byte, c locks.Claim) {
		keys = append(keys, key...)
		chunk = append(chunk, copied{keys[len(keys)-len(key):], c})
	}
	for cursor, more := uint32(0), true; more; more = cursor != 0 {
		keys, chunk = keys[:0], chunk[:0]
		n.mu.Lock()
		cursor = n.table.ScanClaims(cursor, owner, collect)
		n.mu.Unlock()
		runtime.Gosched()
		for i := range chunk {
			visit(chunk[i].key, &chunk[i].claim)
		}
		n.yieldToWaiters()
	}
}

// Deadlocks returns the latest result of WatchQueues. The caller must not modify it.
func (n *Node) Deadlocks() []waitgraph.Deadlock {
	if found := n.deadlocks.Load(); found != nil {
		return *found
	}
	return nil
}

const (
	deadlockInterval    = time.Second
	maxDeadlockInterval = 15 * time.Second
	deadlockPauseFactor = 50 // pause as a multiple of the search time: 2 % of a core on a large table
)

// WatchQueues searches for the longest wait and for deadlocks until ctx ends. It reports each new
// deadlock to the feed and the log.
func (n *Node) WatchQueues(ctx context.Context) {
	timer := time.NewTimer(deadlockInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		n.longestWait.Store(int64(n.findLongestWait()))
		found := n.FindDeadlocks(nil)
		timer.Reset(min(max(deadlockInterval, deadlockPauseFactor*time.Since(began)), maxDeadlockInterval))
		known := map[string][]string{} // each deadlock's owners, keyed by the first; an owner is in at most one
		for _, d := range n.Deadlocks() {
			known[d.Owners[0]] = d.Owners
		}
		n.deadlocks.Store(&found)
		for _, d := range found {
			if !slices.Equal(known[d.Owners[0]], d.Owners) {
				n.reportDeadlock(d)
			}
		}
	}
}

// reportDeadlock adds a deadlock to the feed and the log. The notice names only one wait, because a
// watcher may be allowed to see only that key.
func (n *Node) reportDeadlock(d waitgraph.Deadlock) {
	first := d.Cycle[0]
	n.Note(feed.Notice{Type: feed.Deadlock, Key: first.Key, Owner: first.Owner, Text: fmt.Sprintf("%d owners wait for each other", len(d.Owners))})
	if n.Active().Here {
		n.log.Warn("suspected deadlock", "event", "deadlock",
			"owners", feed.Clip(strings.Join(d.Owners, ", ")), "keys", feed.Clip(strings.Join(d.Keys, ", ")))
	}
}
