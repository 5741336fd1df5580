// Package feed keeps a node's recent events for the dashboard and for watchers.
package feed

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Feed is a bounded buffer of a node's recent notices, in which each subscriber has its own
// position. The cost of adding a notice does not depend on the number or speed of the subscribers:
// one that falls behind sees a gap.
//
// Grants and releases ("traffic") are kept only while a prefix of their key is watched, and only up
// to a limit per second.
//
// Lock order: Node.mu, then Feed.mu.
type Feed struct {
	prefixCount atomic.Int32 // len(prefixes), for the lock path to read without the mutex

	mu            sync.Mutex // guards the fields below
	lastSeq       uint64
	rings         [numCategories]ring
	typeBudgets   [numTypes]rateBudget
	trafficBudget rateBudget
	prefixes      []*watchedPrefix
	changed       chan struct{} // closed at the next notice; nil if no subscriber waits
}

// watchedPrefix is a key prefix whose grants and releases have subscribers.
type watchedPrefix struct {
	text        string
	subscribers int
	budget      rateBudget
}

// Watched reports whether grants and releases have a subscriber. It takes no lock.
func (f *Feed) Watched() bool { return f.prefixCount.Load() != 0 }

// Clip truncates text that may contain untrusted input, since thousands of notices are kept.
func Clip(text string) string {
	if len(text) <= maxTextBytes {
		return text
	}
	return strings.ToValidUTF8(strings.Clone(text[:maxTextBytes]), "") + "…"
}

// Add stores a notice, unless its type has reached the limit for this second. A non-nil key is
// copied into the notice only if that is stored.
func (f *Feed) Add(at time.Time, notice Notice, key []byte) (kept bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if notice.Type.category() != clusterCategory {
		b := &f.typeBudgets[notice.Type]
		if !b.hasRoom(at, maxPerTypePerSecond) {
			b.skipped++
			return false
		}
		b.used++
		notice.Skipped, b.skipped = b.skipped, 0
	}
	if key != nil {
		notice.Key = string(key)
	}
	f.storeLocked(at, notice)
	return true
}

func (f *Feed) storeLocked(at time.Time, notice Notice) {
	f.lastSeq++
	notice.Seq, notice.At = f.lastSeq, at
	s := notice.Type.category()
	f.rings[s].push(notice, ringSize[s])
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// AddTraffic stores a grant or release if a prefix of its key is watched and within its rate limit.
func (f *Feed) AddTraffic(at time.Time, notice Notice, key []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var matching [maxPrefixes]*watchedPrefix
	n, room := 0, false
	for _, p := range f.prefixes {
		if len(key) >= len(p.text) && string(key[:len(p.text)]) == p.text {
			matching[n] = p
			n++
			room = p.budget.hasRoom(at, maxPerPrefixPerSecond) || room
		}
	}
	if n == 0 {
		return
	}
	keep := room && f.trafficBudget.hasRoom(at, maxTrafficPerSecond)
	for _, p := range matching[:n] {
		if keep {
			p.budget.used++
		} else {
			p.budget.skipped++
		}
	}
	if keep {
		f.trafficBudget.used++
		notice.Key = string(key)
		f.storeLocked(at, notice)
	}
}

// Since returns up to max notices after seq, oldest first. Unlike a Subscription, it does not
// report gaps.
func (f *Feed) Since(seq uint64, max int) []Notice {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []Notice
	f.scanForwardLocked(seq, func(notice *Notice) bool {
		if len(all) == max {
			return false
		}
		all = append(all, *notice)
		return true
	})
	return all
}

// Recent returns up to max notices that match the filter, newest first. It finds grants and
// releases only if a subscriber was watching them.
func (f *Feed) Recent(filter Filter, max int) []Notice {
	var all []Notice
	for before := uint64(math.MaxUint64); before > 0 && len(all) < max; {
		f.mu.Lock()
		before = f.scanBackwardLocked(before, maxNoticesPerLock, func(notice *Notice) {
			if len(all) < max && filter.matches(notice) {
				all = append(all, *notice)
			}
		})
		f.mu.Unlock()
	}
	return all
}

// scanBackwardLocked calls fn for the last n notices before seq, newest first. It returns the Seq
// of the last one visited, or 0 if it ran out of notices.
func (f *Feed) scanBackwardLocked(seq uint64, n int, fn func(*Notice)) uint64 {
	var left [numCategories]int
	for s := range left {
		left[s] = f.rings[s].indexAfter(seq - 1)
	}
	for range n {
		var last *Notice
		from := 0
		for s := range left {
			if left[s] == 0 {
				continue
			}
			if notice := f.rings[s].at(left[s] - 1); last == nil || notice.Seq > last.Seq {
				last, from = notice, s
			}
		}
		if last == nil {
			return 0
		}
		fn(last)
		left[from]--
		seq = last.Seq
	}
	return seq
}

// scanForwardLocked calls fn for the notices after seq, in order, until it returns false.
func (f *Feed) scanForwardLocked(seq uint64, fn func(*Notice) bool) {
	var at [numCategories]int
	for s := range at {
		at[s] = f.rings[s].indexAfter(seq)
	}
	for {
		var next *Notice
		from := 0
		for s := range at {
			if at[s] == len(f.rings[s].notices) {
				continue
			}
			if notice := f.rings[s].at(at[s]); next == nil || notice.Seq < next.Seq {
				next, from = notice, s
			}
		}
		if next == nil || !fn(next) {
			return
		}
		at[from]++
	}
}

// watchLocked adds a subscriber to a prefix.
func (f *Feed) watchLocked(text string) (*watchedPrefix, error) {
	i := slices.IndexFunc(f.prefixes, func(p *watchedPrefix) bool { return p.text == text })
	if i < 0 {
		if len(f.prefixes) == maxPrefixes {
			return nil, fmt.Errorf("%d different prefixes are watched already: watch one of them, or without a prefix", maxPrefixes)
		}
		i = len(f.prefixes)
		f.prefixes = append(f.prefixes, &watchedPrefix{text: strings.Clone(text)})
		f.prefixCount.Store(int32(len(f.prefixes)))
	}
	f.prefixes[i].subscribers++
	return f.prefixes[i], nil
}

func (f *Feed) unwatchLocked(p *watchedPrefix) {
	p.subscribers--
	if p.subscribers > 0 {
		return
	}
	f.prefixes = slices.DeleteFunc(f.prefixes, func(other *watchedPrefix) bool { return other == p })
	f.prefixCount.Store(int32(len(f.prefixes)))
}

// ring holds the latest notices of one category.
type ring struct {
	notices        []Notice
	head           int    // index of the oldest notice
	lastEvictedSeq uint64 // Seq of the last notice that was overwritten
}

func (r *ring) push(notice Notice, size int) {
	if len(r.notices) < size {
		r.notices = append(r.notices, notice)
		return
	}
	r.lastEvictedSeq = r.notices[r.head].Seq
	r.notices[r.head] = notice
	r.head = (r.head + 1) % size
}

// at returns the i-th oldest notice.
func (r *ring) at(i int) *Notice { return &r.notices[(r.head+i)%len(r.notices)] }

// indexAfter returns the index, for at, of the first notice after seq.
func (r *ring) indexAfter(seq uint64) int {
	lo, hi := 0, len(r.notices)
	for lo < hi {
		if mid := (lo + hi) / 2; r.at(mid).Seq <= seq {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}
