// Package belief checks what clients believe, rather than what the lock table holds: no
// two grants of an exclusive key may be reported as held at one instant.
//
// Its tests run the real Go client and whole nodes in virtual time. Each history draws its own
// settings, routes, uses and faults (swarm testing); options_test.go lists them. Besides one holder,
// the tests check that no key stays held for nobody, that waiters keep their order, that every client
// is served again after the faults, and that a relay changes no answer.
//
// promises_test.go lists what a fault can withdraw. Each excuse (excuses_test.go) quotes its passage of
// docs/reference/guarantees.md, covers only the requests that the fault can affect, and ends at the
// latest when the cluster has recovered (incident_test.go). With -v the search prints how many cases
// of each promise it checked and excused. It fails if it checks much fewer than usual.
//
// A seed fixes a history's draws and the random choices of its faults and its programs.
// It does not fix the order in which goroutines run, so a rare failure may not come again even with -count.
// Every history therefore writes a trace to bin/test/traces, which is removed only if it passes.
// To find out which draws matter, turn some of them off:
//
//	go test ./internal/test/belief -run 'TestBeliefs$' -from SEED -histories 1 -count 100 -with 'freeze=off auth=off'
package belief

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Hold is an interval during which a client reported a grant as held.
type Hold struct {
	Holder   string
	Ticket   string // identifies the acquire; if it is empty, Holder does
	Key      string
	Token    uint64
	Shared   bool
	Slots    int       // the semaphore size that the holder asked for; 0 or 1 for a plain lock
	Weight   int       // the slots that it asked for; 0 or 1 for one
	Numbers  []int     // the slot numbers that it was told
	From, To time.Time // To is not included, unless it equals From
}

// Overlap returns an error that names the first instant at which a key had more holders or weight
// than it allows, two holders had one slot number, a holder lacked some, or a second acquire got a
// token. Several holds of one grant, which a repeated ticket causes, count once.
func Overlap(holds []Hold) error {
	holds = slices.Clone(holds)
	slices.SortFunc(holds, func(a, b Hold) int { return a.From.Compare(b.From) })
	if err := duplicateToken(holds); err != nil {
		return err
	}
	open := map[string][]Hold{}
	for _, h := range holds {
		others := slices.DeleteFunc(open[h.Key], func(o Hold) bool { return !o.To.After(h.From) })
		conflicts, slots, used := map[uint64]bool{}, h.Slots, max(h.Weight, 1)
		if max(len(h.Numbers), 1) != used {
			return fmt.Errorf("%s holds %q with token %d and weight %d, but has the slots %v", h.Holder, h.Key, h.Token, h.Weight, h.Numbers)
		}
		for _, o := range others {
			slots = min(slots, o.Slots)
		}
		for _, o := range others {
			if o.Token == h.Token || conflicts[o.Token] || o.Shared && h.Shared {
				continue
			}
			if conflicts[o.Token], used = true, used+max(o.Weight, 1); used > max(slots, 1) {
				return fmt.Errorf("%s holds %q with token %d while %s holds it with token %d for %v more",
					h.Holder, h.Key, h.Token, o.Holder, o.Token, o.To.Sub(h.From))
			}
			if i := slices.IndexFunc(h.Numbers, func(n int) bool { return slices.Contains(o.Numbers, n) }); i >= 0 {
				return fmt.Errorf("%s holds slot %d of %q with token %d while %s holds it with token %d for %v more",
					h.Holder, h.Numbers[i], h.Key, h.Token, o.Holder, o.Token, o.To.Sub(h.From))
			}
		}
		open[h.Key] = append(others, h)
	}
	return nil
}

// duplicateToken returns an error if two acquires of a key got the same token.
func duplicateToken(holds []Hold) error {
	type grant struct {
		key   string
		token uint64
	}
	seen := map[grant]Hold{}
	for _, h := range holds {
		if o, found := seen[grant{h.Key, h.Token}]; found && cmp.Or(o.Ticket, o.Holder) != cmp.Or(h.Ticket, h.Holder) {
			return fmt.Errorf("two acquires of %q, by %s and %s, got the token %d", h.Key, o.Holder, h.Holder, h.Token)
		}
		seen[grant{h.Key, h.Token}] = h
	}
	return nil
}
