package order

import (
	"bytes"
	"slices"
	"unsafe"

	"holdfast/internal/locks"
)

// Index is the order of the rows that followed a position during one pass. Its pages need no further
// pass. They lack the keys that were added since, but have the current rows of the others. It is immutable.
type Index struct {
	keys    []sortKey
	skipped int // matching rows before the first of keys
}

// Find calls visit with the current row of a key, if it has one, as node.Rows.Find does.
type Find func(key []byte, visit func(summary *locks.KeySummary))

const indexEntryBytes = int64(unsafe.Sizeof(sortKey{}))

// NewIndex orders the rows that follow a page of q. It returns nil if that takes more than maxBytes.
func (q *Query) NewIndex(walk Walk, page *Page, maxBytes int64) *Index {
	last := q.Column.sortKeyOf(page.Rows[len(page.Rows)-1].Summary())
	index := &Index{skipped: page.First + len(page.Rows)}
	expected := page.Total - index.skipped
	capacity := expected + expected/8 // growing the slice would hold the node's mutex for long
	bytesLeft := maxBytes - int64(capacity)*indexEntryBytes
	if bytesLeft < int64(expected*len(last.key)) {
		return nil
	}
	index.keys = make([]sortKey, 0, capacity)
	selects := q.selector()
	walk(q.needsRow(), func(summary *locks.KeySummary) {
		if bytesLeft < 0 || !selects(summary) {
			return
		}
		m := q.Column.sortKeyOf(summary)
		if q.compare(&m, &last) <= 0 {
			return
		}
		if len(index.keys) == capacity {
			bytesLeft = -1
			return
		}
		m.key = bytes.Clone(m.key)
		bytesLeft -= int64(cap(m.key))
		index.keys = append(index.keys, m)
	})
	if bytesLeft < 0 {
		return nil
	}
	slices.SortFunc(index.keys, func(a, b sortKey) int { return q.compare(&a, &b) })
	index.keys = slices.CompactFunc(index.keys, func(a, b sortKey) bool { return bytes.Equal(a.key, b.key) }) // see Walk
	return index
}

// Page returns the page that follows q.From, and the position at which the next one starts. q must
// have the column and direction of the query that made the index.
func (x *Index) Page(q *Query, find Find) (Page, Position) {
	next, found := slices.BinarySearchFunc(x.keys, q.From.toSortKey(), func(a sortKey, b *sortKey) int { return q.compare(&a, b) })
	if found {
		next++
	}
	page := Page{Total: x.skipped + len(x.keys)}
	var end Position
	selects := q.selector()
	for ; next < len(x.keys) && len(page.Rows) < q.Size; next++ {
		m := &x.keys[next]
		find(m.key, func(summary *locks.KeySummary) {
			if selects(summary) {
				row := summary.CopyRow()
				page.Rows = append(page.Rows, row)
				end = Position{Number: m.number, Text: m.text, Key: row.Key}
			}
		})
	}
	page.First = x.skipped + next - len(page.Rows)
	return page, end
}
