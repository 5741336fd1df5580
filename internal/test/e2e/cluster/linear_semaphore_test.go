//go:build linux

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"github.com/anishathalye/porcupine"
)

// permit is one grant of a semaphore. slot is its number plus one, or 0 for none.
type permit struct {
	token       uint64
	limit, slot int
	value       string
}

// semaphoreStep is what one request, with all its repeats, showed about a semaphore whose leases do
// not expire. All acquires have Try.
type semaphoreStep struct {
	status string // a lockResult's, or "lost" for an acquire without a response
	permit        // the acquire and its result, or the token of a release
	resize bool
	listed []permit // of a read; without limits

	unknown int // how many more grants the read listed, which no client received
}

type semaphoreState struct {
	held         [maxLimit]permit // sorted by token
	count        int
	highestToken uint64

	// Each acquire without a response may hold one permit that is unknown to the clients.
	lost, lowestLostLimit int
}

const maxLimit = 4

func (s semaphoreState) step(o semaphoreStep) (bool, semaphoreState) {
	held, capacity := s.held[:s.count], o.limit
	if s.count > 0 {
		capacity = slices.MinFunc(held, func(a, b permit) int { return cmp.Compare(a.limit, b.limit) }).limit
	}
	matches, hasRoom := o.resize || capacity == o.limit, s.count < min(capacity, o.limit)
	switch o.status {
	case "lost":
		s.lost, s.lowestLostLimit = s.lost+1, min(o.limit, cmp.Or(s.lowestLostLimit, maxLimit))
		return true, s
	case "granted":
		if !hasRoom || !matches && s.lost == 0 || o.token <= s.highestToken || !s.acceptsSlot(o.permit) {
			return false, s
		}
		s.held[s.count], s.highestToken = o.permit, o.token
		s.count++
		return true, s
	case "not-granted":
		return matches && !hasRoom || s.lost > 0 && s.count+s.lost >= min(capacity, o.limit, s.lowestLostLimit), s
	case "mode-mismatch":
		return !o.resize && (s.lost > 0 || !matches), s
	case "released":
		i := slices.IndexFunc(held, func(p permit) bool { return p.token == o.token })
		if i >= 0 {
			s.count = len(slices.Delete(s.held[:s.count], i, i+1))
		}
		return i >= 0, s
	case "holders":
		return o.unknown <= s.lost && slices.EqualFunc(held, o.listed, func(a, b permit) bool { a.limit = 0; return a == b }), s
	}
	return false, s
}

func (s semaphoreState) acceptsSlot(p permit) bool {
	taken := func(slot int) bool {
		return slices.ContainsFunc(s.held[:s.count], func(h permit) bool { return h.slot == slot })
	}
	if p.slot == 0 {
		return false
	}
	skipped := 0
	for lower := 1; lower < p.slot; lower++ {
		if !taken(lower) {
			skipped++
		}
	}
	return skipped <= s.lost && !taken(p.slot) && p.slot <= p.limit
}

var semaphoreModel = porcupine.Model{
	Init: func() any { return semaphoreState{} },
	Step: func(state, input, _ any) (bool, any) { return state.(semaphoreState).step(input.(semaphoreStep)) },
}

// checkSemaphore checks the history of one key.
func checkSemaphore(history []porcupine.Operation) (porcupine.CheckResult, porcupine.LinearizationInfo) {
	granted := map[uint64]bool{}
	for _, op := range history {
		if o := op.Input.(semaphoreStep); o.status == "granted" {
			granted[o.token] = true
		}
	}
	history = slices.Clone(history)
	for i, op := range history {
		o := op.Input.(semaphoreStep)
		known := slices.DeleteFunc(slices.Clone(o.listed), func(p permit) bool { return !granted[p.token] })
		o.listed, o.unknown = known, len(o.listed)-len(known)
		history[i].Input = o
	}
	return porcupine.CheckOperationsVerbose(semaphoreModel, history, harness.Timeout)
}

// useSemaphore reads a semaphore's holders, or tries to take it with a random limit and value.
func (c *recordingClient) useSemaphore(ctx context.Context) {
	random := c.load.cluster.rand
	r := lockRequest{Op: "holders", Key: fmt.Sprintf("s%d", c.load.generation.Load())}
	if random.IntN(3) == 0 {
		c.sendToSemaphore(ctx, r)
		return
	}
	r.Op, r.Try, r.Ticket, r.Lease = "acquire", true, randomTicket(), longLease.Seconds()
	r.Slots, r.Resize = uint16(2+2*random.IntN(2)), random.IntN(2) == 0
	if random.IntN(2) == 0 {
		r.Value = r.Ticket
	}
	if got := c.sendToSemaphore(ctx, r); got.status == "granted" {
		sleepCtx(ctx, randomDuration(random, 40*time.Millisecond))
		c.sendToSemaphore(ctx, lockRequest{Op: "holders", Key: r.Key})
		c.sendToSemaphore(ctx, lockRequest{Op: "release", Key: r.Key, Token: got.token})
	}
}

// sendToSemaphore repeats a request until it gets a response, and records the attempts as one step.
func (c *recordingClient) sendToSemaphore(ctx context.Context, r lockRequest) lockResult {
	first, inDoubt := c.load.now(), false
	step := semaphoreStep{token: r.Token, limit: int(r.Slots), value: r.Value, resize: r.Resize}
	for ; ctx.Err() == nil; sleepCtx(ctx, 4*redialDelay) {
		if c.node == nil && c.connect(ctx) != nil {
			continue
		}
		sent, diskWasFull := c.load.now(), c.load.diskIsFull.Load()
		got, err := c.sendOnce(ctx, r)
		if err != nil {
			if inDoubt = true; r.Op == "acquire" {
				c.load.recordSemaphore(r.Key, semaphoreStep{status: "lost", limit: step.limit}, sent, sent)
			}
			c.disconnect()
			continue
		}
		if c.load.isRefusedForDisk(r, got, diskWasFull) {
			continue
		}
		if step.status = got.status; inDoubt && got.status == "not-holder" {
			step.status = "released"
		}
		step.token, step.slot, step.listed = max(got.token, r.Token), got.slot, got.holders
		c.load.recordSemaphore(r.Key, step, first, c.load.now())
		return got
	}
	if step.status = "released"; r.Op == "release" { // the load has stopped: it may have taken effect
		c.load.recordSemaphore(r.Key, step, first, math.MaxInt64)
	}
	return lockResult{}
}

func (l *recordedLoad) recordSemaphore(key string, step semaphoreStep, sent, answered int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.semaphores[key] = append(l.semaphores[key], porcupine.Operation{Input: step, Call: sent, Return: answered})
}

func TestSemaphoreModel(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	grant := func(token uint64, limit, slot int, value string) semaphoreStep {
		return semaphoreStep{status: "granted", permit: permit{token, limit, slot, value}, resize: true}
	}
	refusal := func(status string, limit int, resize bool) semaphoreStep {
		return semaphoreStep{status: status, limit: limit, resize: resize}
	}
	read := func(listed ...permit) semaphoreStep { return semaphoreStep{status: "holders", listed: listed} }
	release, lost := semaphoreStep{status: "released", token: 1}, refusal("lost", 2, true)
	for want, histories := range map[porcupine.CheckResult]map[string][]semaphoreStep{
		porcupine.Ok: {
			"growing":       {grant(1, 2, 1, "a"), grant(2, 4, 2, ""), refusal("not-granted", 4, true), refusal("mode-mismatch", 4, false), release, grant(3, 4, 1, ""), grant(4, 4, 3, "")},
			"unknown grant": {lost, grant(2, 2, 2, ""), refusal("not-granted", 2, true), read(permit{1, 0, 1, ""}, permit{2, 0, 2, ""})},
		},
		porcupine.Illegal: {
			"one slot twice":                        {lost, grant(1, 2, 1, ""), grant(2, 2, 1, "")},
			"not the lowest slot":                   {grant(1, 4, 2, "")},
			"a holder's limit":                      {lost, grant(1, 2, 1, ""), grant(2, 4, 2, ""), grant(3, 4, 3, "")},
			"its own limit":                         {lost, grant(1, 4, 1, ""), grant(2, 4, 3, ""), grant(3, 2, 2, "")},
			"lost value":                            {lost, grant(1, 2, 1, "a"), read(permit{1, 0, 1, ""})},
			"changed slot":                          {lost, grant(1, 2, 1, ""), read(permit{1, 0, 2, ""})},
			"stale read":                            {lost, grant(1, 2, 1, ""), release, read(permit{1, 0, 1, ""})},
			"invented holder":                       {read(permit{1, 0, 1, ""})},
			"no slot":                               {grant(1, 2, 0, "a")},
			"refusal despite room":                  {refusal("not-granted", 2, false)},
			"mismatch of a resize":                  {lost, refusal("mode-mismatch", 2, true)},
			"one lost acquire, two unknown holders": {lost, read(permit{1, 0, 1, ""}, permit{2, 0, 2, ""})},
			"one lost acquire, two slots skipped":   {lost, grant(1, 4, 3, "")},
			"one lost acquire fills two slots":      {lost, refusal("not-granted", 2, true)},
			"release of no holding":                 {release},
		},
	} {
		for name, steps := range histories {
			var history []porcupine.Operation
			for i, step := range steps {
				history = append(history, porcupine.Operation{Input: step, Call: int64(i), Return: int64(i)})
			}
			if got, _ := checkSemaphore(history); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
	}
}
