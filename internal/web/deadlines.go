package web

import (
	"strings"
	"sync"
	"time"

	"holdfast/internal/locks"
)

// deadlines keeps when the waits of clients that were answered 202 end, until they
// come back or have lost their place. Where a wait ends in between, the table has
// forgotten the ticket, and the repeat would begin another wait of the same length.
type deadlines struct {
	limit int // on kept. An entry outlives a waiter that is cancelled, so the table does not limit them

	mu   sync.Mutex // guards what follows
	kept map[place]*deadline
}

// place is what a ticket is good for.
type place struct {
	key    string
	ticket locks.Ticket
}

type deadline struct {
	at     time.Time
	forget *time.Timer
}

// keep keeps p's deadline for that long. At the limit it does not, and a repeat starts its wait again.
func (d *deadlines) keep(p place, at time.Time, long time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.kept) >= d.limit {
		return
	}
	p.key = strings.Clone(p.key) // it is part of the request
	if d.kept == nil {
		d.kept = make(map[place]*deadline)
	}
	one := &deadline{at: at}
	one.forget = time.AfterFunc(long, func() { d.forget(p, one) })
	d.kept[p] = one
}

func (d *deadlines) forget(p place, one *deadline) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.kept[p] == one { // else it was taken, and perhaps kept anew
		delete(d.kept, p)
	}
}

// take returns p's deadline, the zero time if none is kept, and forgets it.
func (d *deadlines) take(p place) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	one := d.kept[p]
	if one == nil {
		return time.Time{}
	}
	one.forget.Stop()
	delete(d.kept, p)
	return one.at
}
