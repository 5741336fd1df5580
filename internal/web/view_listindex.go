package web

import (
	"math/rand/v2"
	"sync"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/order"
)

const (
	// pagesBeforeIndex is how many pages a listing must have read, and have left, to get an index.
	// Making one costs tens of passes, which would be wasted on a short listing.
	pagesBeforeIndex = 8

	indexBudgetDivisor = 4           // an index takes at most the buffer limit divided by this
	indexIdleTimeout   = time.Minute // an unused index is dropped after this
)

// listIndex keeps the order of one long listing, so that its pages do not each scan all keys. Any
// listing can do without it.
type listIndex struct {
	mu       sync.Mutex // guards the fields below
	id       uint64     // in the listing's cursors; 0 if no listing has the index
	identity string     // of the listing's caller
	index    *order.Index
	expiry   *time.Timer
}

// page runs q. It returns the position after the page, and the id of the listing's index or 0. id is
// that of the previous page.
func (l *listIndex) page(q *order.Query, rows *node.Rows, identity string, id uint64, maxBytes int64) (order.Page, order.Position, uint64) {
	if index := l.use(id, identity); index != nil {
		page, end := index.Page(q, rows.Find)
		if !page.HasMore() {
			l.drop(id)
		}
		return page, end, id
	}
	page := q.Run(rows.Each)
	if len(page.Rows) == 0 {
		return page, order.Position{}, 0
	}
	end := q.Column.PositionOf(&page.Rows[len(page.Rows)-1])
	if min(page.First, page.Total-page.First) < pagesBeforeIndex*q.Size {
		return page, end, 0
	}
	id = l.reserve(identity)
	if id != 0 {
		l.set(id, q.NewIndex(rows.Each, &page, maxBytes))
	}
	return page, end, id
}

// use returns the index if it belongs to that listing.
func (l *listIndex) use(id uint64, identity string) *order.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.index == nil || id != l.id || identity != l.identity {
		return nil
	}
	l.expiry.Reset(indexIdleTimeout)
	return l.index
}

// reserve returns a new id, or 0 if another listing has the index. A reservation that gets no index,
// because the listing is too large, also lasts until its timeout, so that the attempts stay rare.
func (l *listIndex) reserve(identity string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.id != 0 {
		return 0
	}
	id := rand.Uint64() | 1
	l.id, l.identity = id, identity
	l.expiry = time.AfterFunc(indexIdleTimeout, func() { l.drop(id) })
	return id
}

func (l *listIndex) set(id uint64, index *order.Index) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == l.id {
		l.index = index
	}
}

func (l *listIndex) drop(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == l.id {
		l.expiry.Stop()
		l.id, l.index = 0, nil
	}
}
