package waitgraph

import (
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/locks"
)

func randomRequests(r *rand.Rand) []request {
	requests := make([]request, 5+r.IntN(12))
	for i := range requests {
		q := request{owner: modelOwners[r.IntN(len(modelOwners))], key: modelKeys[r.IntN(4)], shared: r.IntN(2) == 0}
		if q.key[0] == 's' {
			q.resize = []uint16{6, 6, 6, 3}[r.IntN(4)]
			q.weight = min([]uint16{1, 1, 1, 2, 4, 6}[r.IntN(6)], q.resize)
		}
		requests[i] = q
	}
	return requests
}

// runToTheEnd lets every owner that does not wait release its locks, until nothing moves. It returns
// the owners that still wait.
func runToTheEnd(table *locks.Table, now locks.Time) map[string]bool {
	for {
		waiting := map[string]bool{}
		var holds []Hold
		for cursor, more := uint32(0), true; more; more = cursor != 0 {
			cursor = table.ScanClaims(cursor, "", func(key []byte, c locks.Claim) {
				if c.Token != 0 {
					holds = append(holds, Hold{Key: string(key), Claim: c})
				} else if c.Origin.Owner != "" {
					waiting[c.Origin.Owner] = true
				}
			})
		}
		i := slices.IndexFunc(holds, func(h Hold) bool { return !waiting[h.Origin.Owner] })
		if i < 0 {
			return waiting
		}
		table.Do(now, &locks.Command{Op: locks.OpRelease, Session: 1, Key: []byte(holds[i].Key), Token: holds[i].Token}, new(locks.Effects))
	}
}

// With weights and resizing, a chain closes a cycle exactly for the owners of a deadlock, and those
// stay stuck whatever the other holders do.
func TestChainsAgreeWithDeadlocks(t *testing.T) {
	const seeds = 3000
	deadlocked := 0
	for seed := range uint64(seeds) {
		requests := randomRequests(rand.New(rand.NewPCG(seed, 1)))
		table, now := tableOf(requests)
		now = now.Add(MinAge)
		var reported []string
		for _, d := range scanGraph(table, now, "").Deadlocks() {
			reported = append(reported, d.Owners...)
		}
		for _, owner := range modelOwners[1:] {
			closed := false
			for _, l := range scanGraph(table, now, owner).Owner(owner).Chain {
				closed = closed || (l.State == Cycle && l.Blocker.Origin.Owner == owner)
				if l.State == Cycle && !slices.Contains(reported, l.Owner) {
					t.Fatalf("seed %d: only the chain of %s has %s in a cycle: %v", seed, owner, l.Owner, requests)
				}
			}
			if closed != slices.Contains(reported, owner) {
				t.Fatalf("seed %d: the chain of %s closes a cycle: %v, but the deadlocks have %v: %v", seed, owner, closed, reported, requests)
			}
		}
		stuck := runToTheEnd(table, now)
		for _, owner := range reported {
			if !stuck[owner] {
				t.Fatalf("seed %d: %s is reported, but gets its locks: %v", seed, owner, requests)
			}
		}
		deadlocked += min(len(reported), 1)
	}
	if deadlocked < seeds/10 || deadlocked > seeds*4/5 {
		t.Errorf("%d of %d cases are deadlocked: too one-sided to show much", deadlocked, seeds)
	}
}
