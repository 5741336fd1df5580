package client

import (
	"context"
	"errors"
	"slices"
	"strings"

	"holdfast/wire"
)

// AcquireAll acquires all of keys or none. If all are free, it costs little more than
// one call. Otherwise it waits for them in ascending order, holding and extending only
// earlier keys meanwhile, so it cannot deadlock with other callers that use that
// order.
//
// Element i of the result is the lock on keys[i]. The keys must be distinct. After a
// wait, up to a third of a lease may have passed. Options and errors are those of
// Acquire, except that WithTicket is not allowed. A call that fails has released the
// keys it got, unless no node responds for a second; then that goes on in the background.
func (c *Client) AcquireAll(ctx context.Context, keys []string, opts ...AcquireOption) (Locks, error) {
	s := series{c: c, ctx: ctx, keys: keys, spec: spec{patient: c.cfg.patient}}
	if err := s.spec.setAll(keys, opts); err != nil {
		return nil, err
	}
	if s.spec.throughOutages && s.spec.wait != 0 {
		s.until = c.clock.now().add(s.spec.wait)
	}
	if err := checkDistinct(keys); err != nil {
		return nil, err
	}
	locks, err := s.run()
	if err != nil {
		c.awaitRollback(keys)
	}
	return locks, err
}

// checkDistinct refuses a key that is there twice: it would wait for itself.
func checkDistinct(keys []string) error {
	ascending := true
	for i := 1; i < len(keys) && ascending; i++ {
		ascending = keys[i-1] < keys[i]
	}
	if ascending {
		return nil
	}
	seen := make(map[string]struct{}, len(keys))
	for i, key := range keys {
		if seen[key] = struct{}{}; len(seen) == i {
			return failed("acquire", key, "", errors.New("it is among the keys twice"))
		}
	}
	return nil
}

// series is an AcquireAll at work.
type series struct {
	c     *Client
	ctx   context.Context
	keys  []string
	spec  spec
	until instant // when the wait is over; 0 = never, ctx says so, or it has not begun
}

// run tries until all are held at the same time.
func (s *series) run() (Locks, error) {
	for {
		locks, err := s.try(s.keys)
		if err != nil || !slices.Contains(locks, nil) {
			return locks, err
		}
		if s.until == 0 && s.spec.wait != 0 { // as for one key, it does not count how long a node was looked for
			s.until = s.c.clock.now().add(s.spec.wait)
		}
		locks, err = s.inOrder(locks)
		if err != nil || locks.allHeld() {
			return locks, err
		}
		locks.giveBack() // one was taken away while others were waited for
	}
}

// try takes those of keys that are free.
func (s *series) try(keys []string) (Locks, error) {
	sp := s.spec
	sp.flags |= wire.FlagTry
	return s.c.tryEach(s.ctx, keys, &sp, s.until)
}

// inOrder goes on from a try of which some were taken.
func (s *series) inOrder(tried Locks) (Locks, error) {
	order := make([]int, len(s.keys))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return strings.Compare(s.keys[i], s.keys[j]) })
	keys, first := make([]string, len(order)), make(Locks, len(order))
	for place, i := range order {
		keys[place], first[place] = s.keys[i], tried[i]
	}
	held, err := s.gather(keys, first)
	if err != nil {
		held.giveBack()
		return nil, err
	}
	for place, i := range order {
		tried[i] = held[place]
	}
	return tried, nil
}

// gather takes all of keys, which are sorted. tried is what a try of the first
// ones came to. After an error it returns what is still held.
func (s *series) gather(keys []string, tried Locks) (held Locks, err error) {
	defer func() { held.extendByThemselves(s.spec.auto) }()
	for {
		free := slices.Index(tried, nil)
		if free < 0 {
			free = len(tried)
		}
		tried[free:].giveBack() // whoever waits may hold only what comes before
		tried[:free].extendByThemselves(true)
		held = append(held, tried[:free]...)
		if free < len(tried) {
			l, err := s.c.await(s.ctx, keys[len(held)], &s.spec, s.until)
			if err != nil {
				return held, err
			}
			held = append(held, l)
			held[len(held)-1:].extendByThemselves(true)
		}
		if len(held) == len(keys) {
			return held, nil
		}
		// Where many are taken, most of a long try would be given back each time.
		next := keys[len(held):]
		if tried, err = s.try(next[:min(len(next), 2*(free+1))]); err != nil {
			return held, err
		}
	}
}

// allHeld says whether none has been lost.
func (ls Locks) allHeld() bool {
	return !slices.ContainsFunc(ls, func(l *Lock) bool { return l.Err() != nil })
}

func (ls Locks) extendByThemselves(on bool) {
	for _, l := range ls {
		l.setAutoExtend(on)
	}
}
