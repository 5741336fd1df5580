package waitgraph

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"holdfast/internal/locks"
)

var (
	modelOwners = []string{"", "A", "B", "C", "D", "E", "F"}
	modelKeys   = []string{"s1", "s2", "w", "x", "y", "z"}
)

// modelWait is one waiter and the other owners that block it; "" stands for a blocker that does not count.
type modelWait struct {
	owner, key string
	blockers   []string
	semaphore  bool
}

func modelWaits(t *locks.Table, now locks.Time) (waits []modelWait) {
	label := func(o locks.Origin, since locks.Time) string {
		if now.Sub(since) < MinAge {
			return ""
		}
		return o.Owner
	}
	for _, key := range modelKeys {
		v := t.View(now, []byte(key), 100, 100)
		for _, w := range v.Waiters {
			m := modelWait{owner: label(w.Origin, w.Since), key: key, semaphore: v.Mode == locks.ModeSemaphore}
			for _, h := range v.Holders {
				m.blockers = append(m.blockers, label(h.Origin, h.Since))
			}
			if head := v.Waiters[0]; w.Shared && v.Mode == locks.ModeShared && head.Origin.Owner != "" && head.Origin.Owner != m.owner {
				m.blockers = []string{label(head.Origin, head.Since)}
			}
			if m.blockers = slices.DeleteFunc(m.blockers, func(b string) bool { return b == m.owner }); m.owner != "" {
				waits = append(waits, m)
			}
		}
	}
	return waits
}

// stuckWaits returns the waits that remain after repeatedly removing those that can end.
func stuckWaits(waits []modelWait) []modelWait {
	stuck := func(owner string) bool {
		return slices.ContainsFunc(waits, func(w modelWait) bool { return w.owner == owner })
	}
	for i, w := range waits {
		if !slices.ContainsFunc(w.blockers, stuck) || w.semaphore && slices.ContainsFunc(w.blockers, func(b string) bool { return !stuck(b) }) {
			return stuckWaits(slices.Delete(waits, i, i+1))
		}
	}
	return waits
}

// modelDeadlocks groups owners by transitive closure. It maps each group's first owner to the
// group's owners followed by its keys.
func modelDeadlocks(waits []modelWait) map[string][]string {
	reaches := map[[2]string]bool{}
	for range modelOwners {
		for _, w := range waits {
			for _, b := range w.blockers {
				for _, to := range modelOwners {
					if to == b || reaches[[2]string{b, to}] {
						reaches[[2]string{w.owner, to}] = true
					}
				}
			}
		}
	}
	groups := map[string][]string{}
	for _, a := range modelOwners {
		together := func(b string) bool { return reaches[[2]string{a, b}] && reaches[[2]string{b, a}] }
		var names []string
		for _, w := range waits {
			if together(w.owner) && slices.ContainsFunc(w.blockers, together) {
				names = append(names, w.owner, w.key)
			}
		}
		if slices.Sort(names); names != nil {
			groups[names[0]] = slices.Compact(names)
		}
	}
	return groups
}

func TestDeadlocksAgreeWithANaiveModel(t *testing.T) {
	const seeds = 3000
	deadlocked := 0
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		requests := make([]request, 8+r.IntN(20))
		for i := range requests {
			requests[i] = request{modelOwners[r.IntN(len(modelOwners))], modelKeys[r.IntN(len(modelKeys))], r.IntN(2) == 0, 0, 0}
		}
		table, now := tableOf(requests)
		now = now.Add(time.Duration(r.IntN(8)) * time.Second)
		waits, got := stuckWaits(modelWaits(table, now)), map[string][]string{}
		for _, d := range scanGraph(table, now, "").Deadlocks() {
			got[d.Owners[0]] = slices.Concat(d.Owners, d.Keys)
			if !isCycle(d.Cycle, waits) || now.Sub(d.Since) < MinAge {
				t.Fatalf("seed %d: %+v is no standing cycle in %v", seed, d, requests)
			}
		}
		if want := modelDeadlocks(waits); !maps.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("seed %d: got %v, want %v in %v", seed, got, want, requests)
		}
		deadlocked += min(len(got), 1)
	}
	if deadlocked < seeds/5 || deadlocked > seeds*4/5 {
		t.Errorf("%d of %d cases are deadlocked: too one-sided to show much", deadlocked, seeds)
	}
}

func isCycle(steps []Step, waits []modelWait) bool {
	for i, s := range steps {
		next := steps[(i+1)%len(steps)].Owner
		if !slices.ContainsFunc(waits, func(w modelWait) bool {
			return w.owner == s.Owner && w.key == s.Key && slices.Contains(w.blockers, next)
		}) {
			return false
		}
	}
	return len(steps) > 1
}
