//go:build linux

package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// instant is the monotonic time since the start of a history. All clients of a test run in one
// process, so their instants are comparable.
type instant time.Duration

// history records the responses that the clients of a test received.
type history struct {
	startedAt time.Time

	mu      sync.Mutex // guards the fields below
	grants  []*grantRecord
	results []tokenResult
	faults  []faultWindow
	errors  []string      // failed client operations
	changed chan struct{} // closed and replaced at each grant
}

// grantRecord describes a granted acquire and the resulting hold.
type grantRecord struct {
	client     string
	key        string
	node       string // the granting node; "" = unknown
	token      uint64
	lease      time.Duration
	hasTicket  bool    // keeps its queue position when a connection drops
	sentAt     instant // just before the first attempt
	queuedAt   instant // when it was known to be queued; 0 = not before the grant
	grantedAt  instant // when the response arrived
	releasedAt instant // just before the release was sent; 0 = never released
}

// tokenResult is a node's response to an extend or a release.
type tokenResult struct {
	key        string
	token      uint64
	isRelease  bool
	wasHeld    bool // "extended" or "released", not "not the holder"
	retried    bool // an earlier attempt may have taken effect
	lease      time.Duration
	sentAt     instant
	answeredAt instant
}

// faultWindow is a period in which some guarantees do not apply.
type faultWindow struct {
	kind     faultKind
	from, to instant
}

type faultKind string

const (
	// faultCrash means that confirmed changes and queue positions may be lost, so a key granted in
	// the window may get a second holder.
	faultCrash faultKind = "crash"
	// faultSplitBrain is like faultCrash, but two nodes may also be active, so tokens need not rise
	// from one to the other.
	faultSplitBrain faultKind = "split"
)

func newHistory() *history { return &history{startedAt: time.Now(), changed: make(chan struct{})} }

func (h *history) now() instant { return instant(time.Since(h.startedAt)) + 1 } // 0 is reserved for "unset"

func (h *history) recordGrant(a *grantRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.grants = append(h.grants, a)
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *history) markReleased(a *grantRecord) {
	now := h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a.releasedAt = now
}

func (h *history) recordResult(v tokenResult) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.results = append(h.results, v)
}

func (h *history) recordError(client, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.errors = append(h.errors, fmt.Sprintf("%v: %s: ", time.Duration(h.now()), client)+fmt.Sprintf(format, args...))
}

// declareFault records a window in which the checker relaxes some guarantees.
func (h *history) declareFault(f faultWindow) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, f)
}

// rankOf returns the rank of the node that issued a token.
func rankOf(token uint64) int { return int(token % 8) }

// lastGrantBy returns when the latest grant of the node of the given rank arrived.
func (h *history) lastGrantBy(rank int) (at instant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.grants {
		if rankOf(a.token) == rank {
			at = max(at, a.grantedAt)
		}
	}
	return at
}

// awaitGrants blocks until n more grants have been recorded.
func (h *history) awaitGrants(t *testing.T, n int) {
	t.Helper()
	deadline := time.NewTimer(harness.Timeout)
	defer deadline.Stop()
	h.mu.Lock()
	want := len(h.grants) + n
	h.mu.Unlock()
	for {
		h.mu.Lock()
		got, changed := len(h.grants), h.changed
		h.mu.Unlock()
		if got >= want {
			return
		}
		select {
		case <-changed:
		case <-deadline.C:
			t.Fatalf("%d of %d more grants within %v", n-(want-got), n, harness.Timeout)
		}
	}
}
