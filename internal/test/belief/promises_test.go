package belief

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// promise is something that the search checks.
type promise struct {
	name string
	// share is the percentage of its cases that no excuse covers, as TestBeliefs prints it. Take it
	// from a long search: floors_test.go derives the floor from it.
	share int
}

var (
	oneHolder         = promise{"a hold overlaps no other", 91}
	fullLease         = promise{"a lease is not cut short", 88}
	lockKept          = promise{"a lock outlives a node's fault", 92}
	staysReleased     = promise{"a released lock stays released", 96}
	releaseRepaired   = promise{"the same, released just before a fault", 91}
	mergeRemembers    = promise{"the same, released on the other side", 50}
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
		oneHolder, fullLease, lockKept, staysReleased, releaseRepaired, mergeRemembers, cancelIsClean, cancelInFailover,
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
	cases := caseCounts{}
	for _, o := range w.observations {
		e := o.risk()
		cases.add(o.promise, e, 1)
		if e == noExcuse && failure == "" {
			failure = o.violation
		}
	}
	var all, promised []Hold
	for _, h := range w.holds {
		all = append(all, h.Hold)
		e := h.risk()
		cases.add(oneHolder, e, 1)
		if e == noExcuse {
			promised = append(promised, h.Hold)
		}
	}
	counts.addHistory(cases)
	if err := cmp.Or(duplicateToken(all), Overlap(promised)); err != nil {
		return "two holders: " + err.Error()
	}
	return failure
}

// caseCounts counts the cases of each promise by their excuse.
type caseCounts map[promise]map[excuse]int

func (c caseCounts) add(p promise, e excuse, n int) {
	if c[p] == nil {
		c[p] = map[excuse]int{}
	}
	c[p][e] += n
}

func (c caseCounts) of(p promise) (checked, excused, share int) {
	total := 0
	for _, n := range c[p] {
		total += n
	}
	checked = c[p][noExcuse]
	return checked, total - checked, 100 * checked / max(total, 1)
}

// tally sums up the histories of a search.
type tally struct {
	mu        sync.Mutex
	histories int
	cases     caseCounts
	deficits  map[promise]*deficit
}

func newTally() *tally {
	t := &tally{cases: caseCounts{}, deficits: map[promise]*deficit{}}
	for _, p := range promises {
		t.deficits[p] = &deficit{}
	}
	return t
}

func (t *tally) addHistory(cases caseCounts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.histories++
	for p, byExcuse := range cases {
		for e, n := range byExcuse {
			t.cases.add(p, e, n)
		}
		checked, excused, _ := cases.of(p)
		t.deficits[p].addHistory(p, checked, excused)
	}
}

// String returns a table of the promises, and one of the excuses.
func (t *tally) String() string {
	var b strings.Builder
	used := map[excuse]int{}
	fmt.Fprintf(&b, "%9s %9s %5s\n", "checked", "excused", "share")
	for _, p := range promises {
		checked, excused, share := t.cases.of(p)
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
