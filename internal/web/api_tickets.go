package web

import (
	"hash/maphash"
	"sync"
	"time"

	"holdfast/internal/locks"
)

// ticketID identifies the requests of one identity with one key and ticket. It holds a hash of the
// two strings, so that its size does not depend on the client.
type ticketID struct {
	ticket locks.Ticket
	hash   uint64
}

var ticketSeed = maphash.MakeSeed()

func newTicketID(identity, key string, ticket locks.Ticket) ticketID {
	return ticketID{ticket, maphash.Comparable(ticketSeed, [2]string{identity, key})}
}

// ticketCache remembers a value for each ticket for a limited time, also after the lock table has
// forgotten the ticket. It is local to this node, so mutual exclusion must not depend on it.
type ticketCache[V any] struct {
	maxEntries int // an entry outlives its waiter, so the table's limits do not apply

	mu      sync.Mutex // guards entries
	entries map[ticketID]*ticketEntry[V]
}

type ticketEntry[V any] struct {
	value      V
	evictTimer *time.Timer
}

// store remembers value for ttl. If the cache is full and does not have id, it returns nil.
func (c *ticketCache[V]) store(id ticketID, value V, ttl time.Duration) *ticketEntry[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleteLocked(id)
	if len(c.entries) >= c.maxEntries {
		return nil
	}
	if c.entries == nil {
		c.entries = make(map[ticketID]*ticketEntry[V])
	}
	entry := &ticketEntry[V]{value: value}
	entry.evictTimer = time.AfterFunc(ttl, func() { c.evict(id, entry) })
	c.entries[id] = entry
	return entry
}

// evict deletes entry, unless it has been replaced.
func (c *ticketCache[V]) evict(id ticketID, entry *ticketEntry[V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[id] == entry {
		c.deleteLocked(id)
	}
}

func (c *ticketCache[V]) load(id ticketID) (value V, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.entries[id]; entry != nil {
		return entry.value, true
	}
	return value, false
}

func (c *ticketCache[V]) delete(id ticketID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleteLocked(id)
}

func (c *ticketCache[V]) deleteLocked(id ticketID) {
	if entry := c.entries[id]; entry != nil {
		entry.evictTimer.Stop()
		delete(c.entries, id)
	}
}
