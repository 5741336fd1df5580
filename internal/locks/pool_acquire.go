package locks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// refusePoolAcquire replies with an error, and returns true, if c has a pattern that cannot be used on
// key eid (0 = none), or lacks one for a pool.
func (t *Table) refusePoolAcquire(c *Command, eid uint32, fx *Effects) bool {
	switch {
	case c.FindOnly:
		return false
	case len(c.Resource) == 0:
		c.reply(IsPool, fx).Detail = isPoolText
	case len(c.Resource) > MaxResourceLength+1:
		c.reply(BadResource, fx).Detail = badNameText
	case c.Slots > 1 || c.Resize || c.Flags&(Shared|Contended) != 0:
		c.reply(BadResource, fx).Detail = "resource: cannot be combined with slots, a weight, resize, shared mode or notices of contention"
	default:
		return t.refuseUnlessPool(c, eid, fx)
	}
	return true
}

// refuseUnlessPool replies with an error, and returns true, unless key eid (0 = none) is a pool.
func (t *Table) refuseUnlessPool(c *Command, eid uint32, fx *Effects) bool {
	switch {
	case t.version < VersionPools:
		c.reply(UpgradeNeeded, fx)
	case eid == 0 || !t.entries.at(eid).isPool():
		c.reply(NotPool, fx).Detail = notPoolText
	default:
		return false
	}
	return true
}

const (
	isPoolText  = "resource: this key is a pool; ask for one of its resources by name, or for any with '*'"
	notPoolText = "key: not a pool; 'holdfast pool add' makes one"
	badNameText = "resource: a name has 1 to 128 bytes, and no '*'"
)

// describeNoMatch returns the error message for a pattern or a name that is not in the list.
func (p *pool) describeNoMatch(pattern string) string {
	const maxExamples = 3
	var examples []string
	for _, r := range p.resources {
		if len(examples) == maxExamples {
			examples = append(examples, "...")
			break
		}
		if r.Added != 0 {
			examples = append(examples, fmt.Sprintf("%q", r.Name))
		}
	}
	return fmt.Sprintf("resource: nothing in this pool matches %q; it has %s", pattern, cmp.Or(strings.Join(examples, ", "), "no resources left"))
}

// acquireResource handles a new attempt on a pool.
func (t *Table) acquireResource(now Time, c *Command, eid uint32, fx *Effects) {
	k, pattern := t.entries.at(eid), string(c.Resource)
	p := t.pools[k]
	if k.queueHead == 0 {
		p.offeredTurn = p.lastTurn
	}
	switch free := p.longestFree(pattern); {
	case free != nil:
		if code := t.checkHolderLimits(); code != 0 {
			t.rejectOverLimit(now, c, code, fx)
			return
		}
		named := *c
		named.Resource = []byte(free.Name)
		t.grantImmediately(now, &named, location{entryID: eid}, fx)
	case !p.hasMatch(pattern):
		c.reply(NoSuchResource, fx).Detail = p.describeNoMatch(pattern)
	case c.Flags&Try != 0:
		r := c.reply(NotGranted, fx)
		r.Held = true
		t.explainWait(p, pattern, r)
	default:
		t.enqueue(now, c, eid, fx)
	}
}

// longestFree returns the resource for a newcomer with that pattern, or nil. It passes over those that
// have yet to be offered to the waiters.
func (p *pool) longestFree(pattern string) (best *resource) {
	for _, r := range p.matching(pattern) {
		if r.isAvailable() && r.turn <= p.offeredTurn && (best == nil || r.turn < best.turn) {
			best = r
		}
	}
	return best
}

// obstacle returns a resource that shows why a pattern is not granted: an enabled one if there is one,
// else a disabled one. It returns nil if nothing matches.
func (p *pool) obstacle(pattern string) (disabled *resource) {
	for _, r := range p.matching(pattern) {
		if r.isEnabled() {
			return r
		}
		if r.Added != 0 && disabled == nil {
			disabled = r
		}
	}
	return disabled
}

// explainWait completes a reply NotGranted.
func (t *Table) explainWait(p *pool, pattern string, reply *Reply) {
	reply.Holder = nil
	switch r := p.obstacle(pattern); {
	case r == nil:
	case r.Disabled != 0:
		reply.Resource, reply.Detail = r.Name, r.Reason
	case r.holder != 0:
		reply.Holder = t.origins.at(t.claims.at(r.holder).origin)
	}
}

// servePool is serveQueue for a pool. It offers each resource that has become available to the oldest
// waiter that matches it, and then fails the waiters that can never be served.
func (t *Table) servePool(now Time, eid uint32, freedAt Time, fx *Effects) bool {
	k := t.entries.at(eid)
	p, done := t.pools[k], 0
	isInterrupted := func() bool {
		if !t.mayContinue(done, fx) {
			t.handoffs.add(eid, freedAt)
			return true
		}
		done++
		return false
	}
	for _, r := range p.unoffered() {
		for r.isAvailable() && k.queueHead != 0 {
			if isInterrupted() {
				return true
			}
			id := t.oldestMatch(p, r.Name)
			if id == 0 {
				break
			}
			if !t.dequeueIfOver(now, id, freedAt, fx) {
				t.grantWaiter(now, id, r.Name, fx)
			}
		}
		p.offeredTurn = r.turn
	}
	p.offeredTurn = p.lastTurn
	for p.nextSuspect != 0 {
		if isInterrupted() {
			return true
		}
		id := p.nextSuspect
		c := t.claims.at(id)
		p.nextSuspect = c.next
		if pattern := t.resourceOf(c); !p.hasMatch(pattern) && !t.dequeueIfOver(now, id, freedAt, fx) {
			t.failWaiter(now, id, NoSuchResource, p.describeNoMatch(pattern), fx)
		}
	}
	t.dropIfEmpty(eid)
	return t.pools[k] != nil
}

// unoffered returns the available resources that the waiters have not been offered, longest free first.
func (p *pool) unoffered() (found []*resource) {
	if p.offeredTurn == p.lastTurn || len(p.queued) == 0 {
		return nil
	}
	for _, r := range p.resources {
		if r.turn > p.offeredTurn && r.isAvailable() {
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b *resource) int { return cmp.Compare(a.turn, b.turn) })
	return found
}

// oldestMatch returns the oldest waiter that matches a name, or 0.
func (t *Table) oldestMatch(p *pool, name string) uint32 {
	oldest := firstOf(p.byName[name])
	for n := range len(name) + 1 {
		id := firstOf(p.byPrefix[name[:n]])
		if id != 0 && (oldest == 0 || int32(t.claims.at(id).arrivalOrChild-t.claims.at(oldest).arrivalOrChild) < 0) {
			oldest = id
		}
	}
	return oldest
}

// dequeueIfOver removes a waiter that has expired before freedAt or has lost its client for good, and
// reports whether it did.
func (t *Table) dequeueIfOver(now Time, id uint32, freedAt Time, fx *Effects) bool {
	reason := t.reasonToDequeue(t.claims.at(id), freedAt)
	if reason != 0 {
		t.commitDequeue(now, id, reason, fx)
	}
	return reason != 0
}

// failWaiter removes a waiter that its key can no longer serve, and replies with an error.
func (t *Table) failWaiter(now Time, id uint32, code Code, message string, fx *Effects) {
	c := t.claims.at(id)
	if t.isConnected(c.session) {
		t.replyToWaiter(c, code, fx).Detail = message
	}
	t.moveToSession(id, 0) // so that it gets no second reply
	t.commitDequeue(now, id, ByRemoval, fx)
}
