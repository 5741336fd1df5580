package feed

import (
	"context"
	"slices"
	"strings"
	"time"

	"holdfast/internal/auth"
)

// Filter selects notices.
type Filter struct {
	Types   []Type       // empty = every type
	Prefix  string       // key prefix; notices without a key also match
	Key     string       // only notices with exactly this key; "" = any
	Traffic bool         // include grants and releases of keys with Prefix
	For     *auth.Caller // only notices that this caller may see; nil = all
}

func (f *Filter) matches(notice *Notice) bool {
	if notice.Type.category() == trafficCategory && !f.Traffic {
		return false
	}
	if f.Key != "" && notice.Key != f.Key {
		return false
	}
	return visibleTo(f.For, notice) && f.includesType(notice.Type) && (notice.Key == "" || strings.HasPrefix(notice.Key, f.Prefix))
}

func (f *Filter) includesType(t Type) bool {
	return slices.Contains(f.Types, t) || len(f.Types) == 0
}

// Batch is the result of one call to Subscription.Next.
type Batch struct {
	Notices []Notice
	Seq     uint64 // the subscription's position after this batch
	Skipped uint64 // grants and releases that the rate limit dropped since the last batch

	// If GapTo is not 0, some notices from GapFrom to GapTo were evicted before the subscriber read
	// them.
	GapFrom, GapTo uint64
}

func (b *Batch) isEmpty() bool { return len(b.Notices) == 0 && b.Skipped == 0 && b.GapTo == 0 }

// Subscription is one reader's position in a feed. Its methods, except Close, must be called by one
// goroutine at a time.
type Subscription struct {
	// Immutable after construction.
	feed       *Feed
	filter     Filter
	categories [numCategories]bool // the categories that the filter can match

	// Guarded by feed.mu.
	prefix          *watchedPrefix // nil unless the filter includes traffic
	lastSeenSeq     uint64         // Seq of the last notice examined
	reportedGapEnd  uint64         // end of the last gap reported
	reportedSkipped uint64         // the prefix's skipped count at the last batch
	closed          bool

	// Owned by the reader.
	nextBatchAt time.Time // earliest time for the next batch
}

const (
	// maxNoticesPerLock limits the notices examined per acquisition of the mutex, which the lock
	// path also needs.
	maxNoticesPerLock = 256

	// minBatchInterval is the minimum time between two batches. It limits how often a busy node
	// wakes each subscriber.
	minBatchInterval = 50 * time.Millisecond
)

// Subscribe returns a subscription that starts at the next notice. It must be closed. Subscribe
// fails if too many distinct prefixes are already watched.
func (f *Feed) Subscribe(filter Filter) (*Subscription, error) {
	s := &Subscription{feed: f, filter: filter}
	for _, t := range Types() {
		from := t.category()
		s.categories[from] = s.categories[from] || (filter.includesType(t) && (from != trafficCategory || filter.Traffic))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s.lastSeenSeq = f.lastSeq
	if s.categories[trafficCategory] {
		p, err := f.watchLocked(filter.Prefix)
		if err != nil {
			return nil, err
		}
		s.prefix, s.reportedSkipped = p, p.budget.skipped
	}
	return s, nil
}

// Close ends the subscription; Next must not be called afterwards. Close is idempotent.
func (s *Subscription) Close() {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	if !s.closed && s.prefix != nil {
		s.feed.unwatchLocked(s.prefix)
	}
	s.closed = true
}

// Next waits for a non-empty batch, and for at least minBatchInterval after the previous one. If
// ctx ends, it returns the cause.
func (s *Subscription) Next(ctx context.Context) (Batch, error) {
	if err := sleepContext(ctx, time.Until(s.nextBatchAt)); err != nil {
		return Batch{}, err
	}
	for {
		b, changed := s.pollBatch()
		if !b.isEmpty() {
			s.nextBatchAt = time.Now().Add(minBatchInterval)
			return b, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Batch{}, context.Cause(ctx)
		}
	}
}

func sleepContext(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pollBatch returns the available notices, and a channel that is closed once there are more.
func (s *Subscription) pollBatch() (b Batch, changed <-chan struct{}) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	b.GapFrom, b.GapTo = s.takeGapLocked()
	end, looked := f.lastSeq, 0
	f.scanForwardLocked(s.lastSeenSeq, func(notice *Notice) bool {
		looked++
		if looked > maxNoticesPerLock {
			end, changed = notice.Seq-1, closedChan
			return false
		}
		if s.filter.matches(notice) {
			b.Notices = append(b.Notices, *notice)
		}
		return true
	})
	s.lastSeenSeq, b.Seq = end, end
	if s.prefix != nil {
		b.Skipped = s.prefix.budget.skipped - s.reportedSkipped
		s.reportedSkipped = s.prefix.budget.skipped
	}
	if changed != nil {
		return b, changed
	}
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return b, f.changed
}

// takeGapLocked returns the range of evicted notices that has not been reported yet, and marks it
// as reported.
func (s *Subscription) takeGapLocked() (from, to uint64) {
	from = max(s.lastSeenSeq, s.reportedGapEnd) + 1
	for i := range s.feed.rings {
		if s.categories[i] {
			to = max(to, s.feed.rings[i].lastEvictedSeq)
		}
	}
	if to < from {
		return 0, 0
	}
	s.reportedGapEnd = to
	return from, to
}

// closedChan is returned by pollBatch if more notices are already available.
var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// visibleTo reports whether caller may see a notice. A caller that is limited to some keys sees
// notices about those keys and about the cluster.
func visibleTo(caller *auth.Caller, notice *Notice) bool {
	switch {
	case !caller.Limited():
		return true
	case notice.Key != "":
		return caller.CanRead(notice.Key)
	}
	return notice.Type < Operator
}
