package fakeserver

import (
	"sync"

	"holdfast/wire"
)

// outbox is an unbounded queue of one connection's unwritten replies. Replies are sent with the
// table's mutex held, and the writer takes that mutex too. A bounded queue could therefore
// deadlock, and a synctest bubble's clock does not advance while a goroutine waits for a mutex.
type outbox struct {
	nonEmpty chan struct{} // capacity 1: items may be non-empty

	mu    sync.Mutex // guards items; locked after Table.mu
	items []delayed[wire.Reply]
}

func (o *outbox) put(t delayed[wire.Reply]) {
	o.mu.Lock()
	o.items = append(o.items, t)
	o.mu.Unlock()
	select {
	case o.nonEmpty <- struct{}{}:
	default:
	}
}

// take waits for the next reply. It returns false once gone is closed.
func (o *outbox) take(gone <-chan struct{}) (t delayed[wire.Reply], ok bool) {
	for {
		select {
		case <-gone:
			return t, false
		default:
		}
		if t, ok = o.pop(); ok {
			return t, true
		}
		select {
		case <-o.nonEmpty:
		case <-gone:
		}
	}
}

func (o *outbox) pop() (t delayed[wire.Reply], ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.items) == 0 {
		return t, false
	}
	t = o.items[0]
	o.items = o.items[1:]
	return t, true
}
