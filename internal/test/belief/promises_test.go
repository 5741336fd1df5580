package belief

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// promise is something that the search checks.
type promise struct {
	name string
	// share is the percentage of its cases that no excuse covers, as TestBeliefs prints it. The search
	// fails if it checks shareTolerance points fewer.
	share int
}

const shareTolerance = 10

var (
	oneHolder         = promise{"a hold overlaps no other", 91}
	fullLease         = promise{"a lease is not cut short", 88}
	lockKept          = promise{"a lock outlives a node's fault", 92}
	staysReleased     = promise{"a released lock stays released", 96}
	releaseRepaired   = promise{"the same, released just before a fault", 91}
	cancelIsClean     = promise{"a cancel leaves nothing behind", 90}
	cancelInFailover  = promise{"the same, during a node's fault", 83}
	boundLockEnds     = promise{"a bound lock ends with its holder", 100}
	fifo              = promise{"waiters are served in order", 59}
	servedPromptly    = promise{"a free key is granted promptly", 62}
	servedAgain       = promise{"a client is served after the faults", 90}
	followsInOrder    = promise{"a follower sees the holders in order", 86}
	followsLatest     = promise{"a follower reaches the latest holder", 99}
	redisRepliesTrue  = promise{"a Redis reply is true", 93}
	redisCleansUp     = promise{"a Redis client that leaves holds nothing", 53}
	redisHolderServed = promise{"Redis pollers do not delay the holder", 39}

	promises = []promise{
		oneHolder, fullLease, lockKept, staysReleased, releaseRepaired, cancelIsClean, cancelInFailover,
		boundLockEnds, fifo, servedPromptly, servedAgain, followsInOrder, followsLatest, redisRepliesTrue, redisCleansUp, redisHolderServed,
	}
)

// observation is one case of a promise. It is judged when the history has ended, because a later
// fault can still undo what was answered before it.
type observation struct {
	promise
	risk      risk
	violation string // empty if the promise was kept
}

// expectLocked records a case of p, which was kept if ok. The format describes the violation.
func (w *world) expectLocked(p promise, r risk, ok bool, format string, args ...any) {
	if w.ctx.Err() != nil {
		return
	}
	o := observation{promise: p, risk: r}
	if !ok {
		o.violation = fmt.Sprintf("at %v: %s", w.now(), fmt.Sprintf(format, args...))
		w.logLocked("unless it is excused: "+format, args...)
	}
	w.observations = append(w.observations, o)
}

func (w *world) expect(p promise, r risk, ok bool, format string, args ...any) {
	w.withLock(func() { w.expectLocked(p, r, ok, format, args...) })
}

// judge adds the cases of a finished history to counts, and returns its first failure.
func (w *world) judge(counts *tally) (failure string) {
	failure = w.failure
	for _, o := range w.observations {
		e := o.risk()
		if counts.add(o.promise, e); e == noExcuse && failure == "" {
			failure = o.violation
		}
	}
	var all, promised []Hold
	for _, h := range w.holds {
		all = append(all, h.Hold)
		e := h.risk()
		if counts.add(oneHolder, e); e == noExcuse {
			promised = append(promised, h.Hold)
		}
	}
	if err := cmp.Or(duplicateToken(all), Overlap(promised)); err != nil {
		return "two holders: " + err.Error()
	}
	return failure
}

// tally counts the cases of each promise by their excuse.
type tally struct {
	mu    sync.Mutex
	cases map[promise]map[excuse]int
}

func newTally() *tally {
	t := &tally{cases: map[promise]map[excuse]int{}}
	for _, p := range promises {
		t.cases[p] = map[excuse]int{}
	}
	return t
}

func (t *tally) add(p promise, e excuse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cases[p][e]++
}

func (t *tally) of(p promise) (checked, excused, share int) {
	for _, n := range t.cases[p] {
		excused += n
	}
	checked = t.cases[p][noExcuse]
	return checked, excused - checked, 100 * checked / max(excused, 1)
}

// String returns a table of the promises, and one of the excuses.
func (t *tally) String() string {
	var b strings.Builder
	used := map[excuse]int{}
	fmt.Fprintf(&b, "%9s %9s %5s\n", "checked", "excused", "share")
	for _, p := range promises {
		checked, excused, share := t.of(p)
		fmt.Fprintf(&b, "%9d %9d %4d%%  %s\n", checked, excused, share, p.name)
		for e, n := range t.cases[p] {
			used[e] += n
		}
	}
	delete(used, noExcuse)
	for _, e := range slices.Sorted(maps.Keys(used)) {
		fmt.Fprintf(&b, "%19d        %q\n", used[e], e)
	}
	return b.String()
}

// shortfalls names the promises of which too few cases were checked.
func (t *tally) shortfalls() (list []string) {
	for _, p := range promises {
		if checked, _, share := t.of(p); checked == 0 || share <= p.share-shareTolerance {
			list = append(list, fmt.Sprintf("%q: %d %% of the cases were checked, instead of about %d %%", p.name, share, p.share))
		}
	}
	return list
}

func TestShortfalls(t *testing.T) {
	for _, tc := range []struct{ checked, excused, want int }{
		{oneHolder.share - shareTolerance + 1, 100 - oneHolder.share + shareTolerance - 1, 0},
		{oneHolder.share - shareTolerance, 100 - oneHolder.share + shareTolerance, 1},
		{0, 0, 1},
	} {
		counts := newTally()
		for _, p := range promises {
			counts.add(p, noExcuse)
		}
		counts.cases[oneHolder] = map[excuse]int{noExcuse: tc.checked, splitBrain: tc.excused}
		if got := counts.shortfalls(); len(got) != tc.want {
			t.Errorf("%d checked and %d excused: %q", tc.checked, tc.excused, got)
		}
	}
}
