package order

import (
	"bytes"

	"holdfast/internal/locks"
)

// Filter selects keys. The zero value matches all keys.
type Filter struct {
	Prefix     string
	Contains   string
	Pattern    string  // matches the start of a key; an asterisk stands for any text; see CutPattern
	State      string  // "held", "free", or "" = either
	Owner      *string // owner of any holder; nil: no filter
	MinWaiters int
}

// MatchesAll reports whether f is the zero filter.
func (f *Filter) MatchesAll() bool { return *f == Filter{} }

// matcher returns f as a predicate, or nil if f matches all keys. The owner check is the most
// expensive and comes last.
func (f *Filter) matcher() func(summary *locks.KeySummary) bool {
	if f.MatchesAll() {
		return nil
	}
	least := int64(f.MinWaiters)
	either := f.State == ""
	held := f.State == "held"
	prefix := []byte(f.Prefix)
	part := []byte(f.Contains)
	pattern := parsePattern(f.Pattern)
	owner := f.Owner
	return func(summary *locks.KeySummary) bool {
		return int64(summary.Waiters) >= least &&
			(either || held == (summary.Holders > 0)) &&
			bytes.HasPrefix(summary.Key, prefix) &&
			(len(part) == 0 || bytes.Contains(summary.Key, part)) &&
			(pattern == nil || pattern.matches(summary.Key)) &&
			(owner == nil || summary.HeldBy(*owner))
	}
}
