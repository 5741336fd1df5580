//go:build linux

package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"
)

// check fails the test if the history violates a guarantee.
func (h *history) check(t *testing.T) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, finding := range h.violationsLocked() {
		if i == 20 {
			t.Error("and more")
			break
		}
		t.Error(finding)
	}
	t.Logf("%d grants and %d extends and releases checked", len(h.grants), len(h.results))
}

// violationsLocked describes every violation of a guarantee in the history.
func (h *history) violationsLocked() (all []string) {
	all = append(all, h.checkUniqueTokens()...)
	byKey := map[string][]*grantRecord{}
	var keys []string
	for _, a := range h.grants {
		if byKey[a.key] == nil {
			keys = append(keys, a.key)
		}
		byKey[a.key] = append(byKey[a.key], a)
	}
	slices.Sort(keys)
	for _, key := range keys {
		all = append(all, h.checkFIFOOrder(byKey[key])...)
		all = append(all, h.checkMutualExclusion(byKey[key])...)
	}
	return append(all, h.checkDurability()...)
}

// checkUniqueTokens reports tokens that were issued twice. No fault excuses that.
func (h *history) checkUniqueTokens() (all []string) {
	seen := map[uint64]*grantRecord{}
	for _, a := range h.grants {
		if b := seen[a.token]; b != nil {
			all = append(all, fmt.Sprintf("token %d was issued twice: %v, and %v", a.token, b, a))
		}
		seen[a.token] = a
	}
	return all
}

// queuedNoLaterThan returns the earliest time at which a is known to have been queued or granted. A
// queue position obtained during a fault window does not count, because it may have been lost.
func (h *history) queuedNoLaterThan(a *grantRecord) instant {
	if a.queuedAt == 0 || !a.hasTicket {
		return a.grantedAt
	}
	for _, f := range h.faults {
		if f.from <= a.queuedAt && a.queuedAt <= f.to {
			return a.grantedAt
		}
	}
	return min(a.queuedAt, a.grantedAt)
}

// checkFIFOOrder checks the grants of one key: an acquire that was queued before another was sent
// must have the lower token. This implies rising tokens and FIFO order.
func (h *history) checkFIFOOrder(grants []*grantRecord) (all []string) {
	slices.SortFunc(grants, func(a, b *grantRecord) int { return cmp.Compare(a.token, b.token) })
	// first is the earliest queued of the grants with higher tokens, and so the most likely to have
	// been overtaken.
	var first *grantRecord
	for _, a := range slices.Backward(grants) {
		if h.overlapsSplitBrain(a) {
			continue
		}
		if first != nil && h.queuedNoLaterThan(first) < a.sentAt {
			all = append(all, fmt.Sprintf("key %q out of order: %v was requested after %v was queued", a.key, a, first))
		}
		if first == nil || h.queuedNoLaterThan(a) < h.queuedNoLaterThan(first) {
			first = a
		}
	}
	return all
}

// overlapsSplitBrain reports whether a was in flight while two nodes may have been active, so that
// its order is not guaranteed.
func (h *history) overlapsSplitBrain(a *grantRecord) bool {
	return slices.ContainsFunc(h.faults, func(f faultWindow) bool {
		return f.kind == faultSplitBrain && a.sentAt <= f.to && a.grantedAt >= f.from
	})
}

// earliestEnd returns the earliest time at which the hold can have ended, by release or by expiry.
// The lease may have started as soon as the acquire was sent.
func (a *grantRecord) earliestEnd() instant {
	end := max(a.sentAt+instant(a.lease), a.grantedAt)
	if a.releasedAt != 0 {
		end = min(end, a.releasedAt)
	}
	return end
}

// checkMutualExclusion reports overlapping holds among the grants of one key.
func (h *history) checkMutualExclusion(grants []*grantRecord) (all []string) {
	slices.SortFunc(grants, func(a, b *grantRecord) int { return cmp.Compare(a.grantedAt, b.grantedAt) })
	var last *grantRecord // the earlier hold that ends last
	for _, a := range grants {
		if h.inFaultWindow(a.grantedAt) {
			continue
		}
		if last != nil && a.grantedAt < last.earliestEnd() {
			all = append(all, fmt.Sprintf("key %q has two holders: %v while %v", a.key, a, last))
		}
		if last == nil || a.earliestEnd() > last.earliestEnd() {
			last = a
		}
	}
	return all
}

// inFaultWindow reports whether at lies in a fault window, in which the effect of a response may be
// lost.
func (h *history) inFaultWindow(at instant) bool {
	return slices.ContainsFunc(h.faults, func(f faultWindow) bool { return f.from <= at && at <= f.to })
}

// checkDurability reports holds that were lost before their release or expiry, and holds that
// reappeared after a confirmed release.
func (h *history) checkDurability() (all []string) {
	holds := map[uint64]*grantRecord{}
	for _, a := range h.grants {
		holds[a.token] = a
	}
	until := map[uint64]instant{}    // earliest expiry, by token
	released := map[uint64]instant{} // when the release was confirmed, by token
	slices.SortStableFunc(h.results, func(a, b tokenResult) int { return cmp.Compare(a.sentAt, b.sentAt) })
	for _, v := range h.results {
		a := holds[v.token]
		if a == nil || h.inFaultWindow(a.grantedAt) {
			continue
		}
		if until[v.token] == 0 {
			until[v.token] = a.sentAt + instant(a.lease)
		}
		gone := released[v.token]
		switch {
		case v.wasHeld && gone != 0 && gone < v.sentAt:
			all = append(all, fmt.Sprintf("key %q: the hold of %v reappeared at %v, after its release at %v",
				a.key, a, time.Duration(v.answeredAt), time.Duration(gone)))
		case v.wasHeld && v.isRelease && !h.inFaultWindow(v.answeredAt):
			released[v.token] = v.answeredAt
		case v.wasHeld && !v.isRelease && !h.inFaultWindow(v.answeredAt):
			until[v.token] = v.sentAt + instant(v.lease)
		case v.wasHeld: // succeeded in a fault window: the outcome is unknown
			delete(holds, v.token)
		case v.isRelease && v.retried: // an earlier attempt may have released it
			released[v.token] = v.answeredAt
		case gone == 0 && v.answeredAt < until[v.token]:
			all = append(all, fmt.Sprintf("key %q: the hold of %v is lost: it was denied at %v", a.key, a, time.Duration(v.answeredAt)))
		}
	}
	return all
}

func (a *grantRecord) String() string {
	return fmt.Sprintf("%d (%s, by %q, sent %v, queued %v, granted %v, released %v)", a.token, a.client, a.node,
		time.Duration(a.sentAt), time.Duration(a.queuedAt), time.Duration(a.grantedAt), time.Duration(a.releasedAt))
}
