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
	"holdfast/internal/waitgraph"
)

// Owner describes what an owner holds and waits for, among the keys that who may read.
func (n *Node) Owner(name string, who *auth.Caller) waitgraph.Owner {
	n.looking.Lock()
	defer n.looking.Unlock()
	return n.waitGraph(name, who).Owner(name)
}

// FindDeadlocks searches the keys that who may read for suspected deadlocks.
func (n *Node) FindDeadlocks(who *auth.Caller) []waitgraph.Deadlock {
	n.mu.Lock()
	waiters := n.table.Stats().Waiters
	n.mu.Unlock()
	if waiters < 2 {
		return nil
	}
	n.looking.Lock()
	defer n.looking.Unlock()
	return n.waitGraph("", who).Deadlocks()
}

// waitGraph copies the contended keys and the holds of one owner. Under the mutex it only fills
// reused buffers, a piece at a time. The caller holds n.looking, so one graph exists at a time.
func (n *Node) waitGraph(owner string, who *auth.Caller) *waitgraph.Graph {
	type copied struct {
		key   []byte
		claim locks.Claim
	}
	var keys []byte
	var piece []copied
	collect := func(key []byte, c locks.Claim) {
		keys = append(keys, key...)
		piece = append(piece, copied{keys[len(keys)-len(key):], c})
	}
	g := waitgraph.New(n.clock.now())
	for cursor, more := uint32(0), true; more; more = cursor != 0 {
		keys, piece = keys[:0], piece[:0]
		n.mu.Lock()
		cursor = n.table.ScanClaims(cursor, owner, collect)
		n.mu.Unlock()
		runtime.Gosched()
		for _, one := range piece {
			if who.May(auth.Read, one.key) {
				g.Add(one.key, one.claim)
			}
		}
		n.giveWay()
	}
	return g
}

// Deadlocks returns what WatchDeadlocks found last. The caller must not change it.
func (n *Node) Deadlocks() []waitgraph.Deadlock {
	if found := n.deadlocks.Load(); found != nil {
		return *found
	}
	return nil
}

const (
	deadlockInterval    = time.Second
	maxDeadlockInterval = 15 * time.Second
	deadlockRest        = 50 // times the duration of a search: on a large table it takes 2 % of a core
)

// WatchDeadlocks searches for deadlocks until ctx ends, and reports each new one to the feed and the log.
func (n *Node) WatchDeadlocks(ctx context.Context) {
	timer := time.NewTimer(deadlockInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		found := n.FindDeadlocks(nil)
		timer.Reset(min(max(deadlockInterval, deadlockRest*time.Since(began)), maxDeadlockInterval))
		known := map[string][]string{} // owners by the first; an owner is in one deadlock at most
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

// reportDeadlock names only one wait in the notice, because a watcher may be allowed to see only that key.
func (n *Node) reportDeadlock(d waitgraph.Deadlock) {
	first := d.Cycle[0]
	n.Note(feed.Notice{Type: feed.Deadlock, Key: first.Key, Owner: first.Owner, Text: fmt.Sprintf("%d owners wait for each other", len(d.Owners))})
	if n.Active().Here {
		n.log.Warn("suspected deadlock", "event", "deadlock",
			"owners", feed.Clip(strings.Join(d.Owners, ", ")), "keys", feed.Clip(strings.Join(d.Keys, ", ")))
	}
}
