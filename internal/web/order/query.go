package order

import (
	"slices"

	"holdfast/internal/locks"
)

// Query selects a page of rows.
type Query struct {
	Filter
	Visible  func(key []byte) bool // whether the caller may read a key; nil: all keys
	Column   *Column
	Desc     bool
	From     *Position // the page starts after this; nil: the first page
	Backward bool      // the page ends before From instead; without From, the last page
	Size     int       // maximum rows; at least 1
	Folders  *Folders  // if not nil, counts every matching row
}

// Page is the result of a Query.
type Page struct {
	Rows  []locks.Row
	First int // index of Rows[0] among the matching rows
	Total int // number of matching rows
}

// HasMore reports whether matching rows follow the page.
func (p *Page) HasMore() bool { return p.First+len(p.Rows) < p.Total }

// Walk calls visit for every row, as node.Rows.Each does. needsRow hints that most visits will call
// KeySummary.Row. Rows should come in no particular order: sorted input can make every row displace
// a candidate, which is the slowest case. A key that is removed and added again meanwhile may come twice.
type Walk func(needsRow bool, visit func(summary *locks.KeySummary))

// Run selects the page in one pass over the rows.
func (q *Query) Run(walk Walk) Page {
	selector := newPageSelector(q)
	walk(q.needsRow(), selector.offer)
	return selector.buildPage()
}

func (q *Query) needsRow() bool { return q.Column.needsRow || q.Owner != nil }

// selector returns a predicate for the rows that match the filter and are visible.
func (q *Query) selector() func(summary *locks.KeySummary) bool {
	match := q.matcher()
	return func(summary *locks.KeySummary) bool {
		return (match == nil || match(summary)) && (q.Visible == nil || q.Visible(summary.Key))
	}
}

// candidate is a row that may end up on the page.
type candidate struct {
	sortKey
	row locks.Row
}

// pageSelector selects the first Size rows in one pass. It needs memory for two pages, however many
// rows there are.
type pageSelector struct {
	*Query
	selects        func(summary *locks.KeySummary) bool // see Query.selector
	from           *sortKey                             // Query.From as a sortKey
	candidates     []candidate                          // capacity for two pages
	indexes        []int32                              // into candidates, the first numCandidates in use; cheaper to sort than the candidates
	numCandidates  int
	cutoff         *sortKey // last row of a full page so far; later rows are rejected
	total, skipped int      // matching rows, and those of them up to Query.From
}

func newPageSelector(q *Query) pageSelector {
	s := pageSelector{Query: q, selects: q.selector(), candidates: make([]candidate, 2*q.Size), indexes: make([]int32, 2*q.Size)}
	for i := range s.indexes {
		s.indexes[i] = int32(i)
	}
	if q.From != nil {
		s.from = q.From.toSortKey()
	}
	return s
}

// offer considers one row. In a large table, most rows are rejected after one or two comparisons.
func (s *pageSelector) offer(summary *locks.KeySummary) {
	if !s.selects(summary) {
		return
	}
	s.total++
	if s.Folders != nil {
		s.Folders.add(summary)
	}
	m := s.Column.sortKeyOf(summary)
	if s.from != nil && s.compare(&m, s.from) <= 0 {
		s.skipped++
		return
	}
	if s.cutoff != nil && s.compare(&m, s.cutoff) >= 0 {
		return
	}
	c := &s.candidates[s.indexes[s.numCandidates]]
	c.sortKey, c.row = m, summary.CopyRow()
	c.key = []byte(c.row.Key)
	s.numCandidates++
	if s.numCandidates == len(s.indexes) {
		s.prune()
	}
}

// compare orders two rows in the direction of the search, which is reversed for a Backward query.
func (q *Query) compare(m, to *sortKey) int {
	if q.Desc != q.Backward {
		m, to = to, m
	}
	return m.compare(to)
}

// prune sorts the candidates and drops those beyond the page size.
func (s *pageSelector) prune() {
	slices.SortFunc(s.indexes[:s.numCandidates], func(a, b int32) int { return s.compare(&s.candidates[a].sortKey, &s.candidates[b].sortKey) })
	if s.numCandidates >= s.Size {
		s.numCandidates = s.Size
		s.cutoff = &s.candidates[s.indexes[s.numCandidates-1]].sortKey
	}
}

func (s *pageSelector) buildPage() Page {
	s.prune()
	p := Page{Rows: make([]locks.Row, s.numCandidates), First: s.skipped, Total: s.total}
	for i := range p.Rows {
		p.Rows[i] = s.candidates[s.indexes[i]].row
	}
	p.Rows = slices.CompactFunc(p.Rows, func(a, b locks.Row) bool { return a.Key == b.Key }) // see Walk
	p.Total -= s.numCandidates - len(p.Rows)
	if s.Backward {
		slices.Reverse(p.Rows)
		p.First = s.total - s.skipped - s.numCandidates
	}
	return p
}
