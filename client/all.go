package client

import (
	"context"
	"errors"
	"slices"
	"strings"

	"holdfast/wire"
)

// AcquireAll acquires all of keys or none. If all are free, it costs little more than one call.
// Otherwise it waits for them in ascending order, holding and extending only earlier keys
// meanwhile, so it cannot deadlock with other callers that use that order.
//
// Element i of the result is the lock on keys[i]. The keys must be distinct. After a wait, up to a
// third of a lease may have passed. Options and errors are those of Acquire, except that WithTicket
// is not allowed. A call that fails has released the keys it got, unless no node responds for a
// second; the releases then continue in the background.
func (c *Client) AcquireAll(ctx context.Context, keys []string, opts ...AcquireOption) (Locks, error) {
	s := multiAcquire{c: c, ctx: ctx, keys: keys, spec: acquireSpec{patient: c.cfg.patient}}
	if err := s.spec.applyBatchOptions(keys, opts); err != nil {
		return nil, err
	}
	if s.spec.throughOutages && s.spec.wait != 0 {
		s.until = c.clock.now().add(s.spec.wait)
	}
	if err := checkDistinct(keys); err != nil {
		return nil, err
	}
	for _, key := range keys {
		if c.waitsForItself(ctx, key, &s.spec) {
			return nil, newOpError("acquire", key, "", errWaitsForItself)
		}
	}
	locks, err := s.run()
	if err != nil {
		c.awaitRollback(keys)
	}
	return locks, err
}

// checkDistinct rejects a duplicate key, for which the call would wait on itself.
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
		seen[key] = struct{}{}
		if len(seen) == i {
			return newOpError("acquire", key, "", errors.New("it is among the keys twice"))
		}
	}
	return nil
}

// multiAcquire is the state of one AcquireAll call.
type multiAcquire struct {
	c     *Client
	ctx   context.Context
	keys  []string
	spec  acquireSpec
	until instant // end of the wait; 0 = unlimited, left to ctx, or not started
}

// run retries until all keys are held at the same time.
func (m *multiAcquire) run() (Locks, error) {
	for {
		locks, err := m.tryKeys(m.keys)
		if err != nil || !slices.Contains(locks, nil) {
			return locks, err
		}
		if m.until == 0 && m.spec.wait != 0 { // as in Acquire, the search for a node does not count
			m.until = m.c.clock.now().add(m.spec.wait)
		}
		m.spec.isWaiting = true
		locks, err = m.acquireInOrder(locks)
		if err != nil || locks.allHeld() {
			return locks, err
		}
		locks.releaseInBackground() // a lock was lost while waiting for the others
	}
}

// tryKeys acquires those of keys that are free.
func (m *multiAcquire) tryKeys(keys []string) (Locks, error) {
	sp := m.spec
	sp.flags |= wire.FlagTry
	sp.waitsIfTaken = true
	return m.c.tryEach(m.ctx, keys, &sp, m.until)
}

// acquireInOrder acquires the keys in ascending order after a first try, whose result is tried,
// found some of them taken.
func (m *multiAcquire) acquireInOrder(tried Locks) (Locks, error) {
	order := make([]int, len(m.keys))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return strings.Compare(m.keys[i], m.keys[j]) })
	keys, first := make([]string, len(order)), make(Locks, len(order))
	for pos, i := range order {
		keys[pos], first[pos] = m.keys[i], tried[i]
	}
	held, err := m.acquireSorted(keys, first)
	if err != nil {
		held.releaseInBackground()
		return nil, err
	}
	for pos, i := range order {
		tried[i] = held[pos]
	}
	return tried, nil
}

// acquireSorted acquires all of keys, which are sorted. tried is the result of trying a prefix of
// them. After an error it returns the locks that are still held.
func (m *multiAcquire) acquireSorted(keys []string, tried Locks) (held Locks, err error) {
	defer func() { held.setAutoExtend(m.spec.autoExtend) }()
	for {
		free := slices.Index(tried, nil)
		if free < 0 {
			free = len(tried)
		}
		tried[free:].releaseInBackground() // while waiting for a key, hold only earlier keys
		tried[:free].setAutoExtend(true)
		held = append(held, tried[:free]...)
		if free < len(tried) {
			l, err := m.c.acquireUntil(m.ctx, keys[len(held)], &m.spec, m.until)
			if err != nil {
				return held, err
			}
			held = append(held, l)
			held[len(held)-1:].setAutoExtend(true)
		}
		if len(held) == len(keys) {
			return held, nil
		}
		// Limit the batch: under contention, most of a large one would be released again.
		next := keys[len(held):]
		if tried, err = m.tryKeys(next[:min(len(next), 2*(free+1))]); err != nil {
			return held, err
		}
	}
}

// allHeld reports whether none of the locks has ended.
func (ls Locks) allHeld() bool {
	return !slices.ContainsFunc(ls, func(l *Lock) bool { return l.Err() != nil })
}

func (ls Locks) setAutoExtend(on bool) {
	for _, l := range ls {
		l.setAutoExtend(on)
	}
}
