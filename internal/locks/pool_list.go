package locks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ListChange is the content of an EventList. It is one event however many names it has, so no failover
// or crash leaves a part of it. It is immutable.
type ListChange struct {
	Op        Op         // the command that made it; 0 in a snapshot or a merge
	Resources []Resource // the new state of each
	Retired   []Token    // the adds and disablings that have ended
}

// maxRetired is how many ended adds and disablings a node with peers remembers for merges. They are
// kept apart from the tombstones, which a busy node's releases would displace within seconds.
const maxRetired = 1 << 14

// clockStart is the Unix time, in milliseconds, at which the token clock is 0.
const clockStart = 1_767_225_600_000

// changeList handles the commands that change a pool's list.
func (t *Table) changeList(now Time, c *Command, fx *Effects) {
	eid := t.findAndSettle(now, c, fx)
	p := new(pool)
	switch mayCreate := c.Op == OpAddResources && t.version >= VersionPools; {
	case mayCreate && eid == 0:
	case mayCreate && !t.entries.at(eid).isPool():
		c.reply(NotPool, fx).Detail = "key: in use as a lock; a pool needs a key that nobody holds or waits for"
		return
	case t.refuseUnlessPool(c, eid, fx):
		return
	default:
		p = t.pools[t.entries.at(eid)]
	}
	change := &ListChange{Op: c.Op}
	reply := c.reply(ListChanged, fx)
	if c.Op == OpAddResources {
		reply.Code, reply.Detail = t.planAdd(now, c, p, change)
	} else {
		t.planChange(now, c, p, change, reply)
	}
	if reply.Code != ListChanged || len(change.Resources) == 0 {
		return
	}
	by := *t.originOf(c)
	t.event = Event{Kind: EventList, Key: c.Key, Origin: &by, List: change}
	eid = t.commit(now, location{keyHash: c.hash, entryID: eid}, fx).entryID
	fx.work += len(change.Resources)
	if c.Op == OpRemoveResources {
		p.nextSuspect = t.entries.at(eid).queueHead
	}
	t.servePool(now, eid, t.expiryCutoff(now)+1, fx)
}

// distinctNames returns the names that a command refers to, sorted.
func (c *Command) distinctNames() []string {
	if c.Op == OpDisable || c.Op == OpEnable {
		return []string{string(c.Resource)}
	}
	return slices.Compact(slices.Sorted(slices.Values(c.Resources)))
}

// planAdd fills change for an OpAddResources, and returns the code and the detail of its reply.
func (t *Table) planAdd(now Time, c *Command, p *pool, change *ListChange) (Code, string) {
	if len(c.Key) == 0 || len(c.Key) > MaxKeyLength {
		return BadKey, ""
	}
	total, token := len(p.resources), t.nextToken(now)
	for _, name := range c.distinctNames() {
		if name == "" || len(name) > MaxResourceLength || strings.Contains(name, "*") {
			return BadResource, badNameText
		}
		r := p.find(name)
		if r.Added != 0 {
			continue
		}
		if r.holder == 0 {
			total++
		}
		change.Resources = append(change.Resources, Resource{Name: name, Added: token})
		token += 1 << 3
	}
	growth := int64(total-len(p.resources)) * resourceBytes
	switch {
	case growth == 0:
	case total > MaxResources:
		return LimitResources, fmt.Sprintf("resources: the pool would have %d; the maximum is %d", total, MaxResources)
	case t.origins.bytes+t.weightBytes+t.resourceBytes+growth > t.cfg.MaxOwnerBytes:
		return LimitOwnerBytes, ""
	case t.exceedsDiskLimit(growth):
		return LimitDisk, ""
	case len(p.resources) == 0 && t.checkKeyLimits(len(c.Key)) != 0:
		return t.checkKeyLimits(len(c.Key)), ""
	}
	return ListChanged, ""
}

// planChange fills change for a remove, a disable or an enable, or turns reply into another outcome.
func (t *Table) planChange(now Time, c *Command, p *pool, change *ListChange, reply *Reply) {
	for _, name := range c.distinctNames() {
		r := p.find(name)
		next := Resource{Name: name, Added: r.Added}
		switch {
		case r.Added == 0:
			reply.Code, reply.Detail = NoSuchResource, p.describeNoMatch(name)
			return
		case c.Op == OpRemoveResources:
			next.Added = 0
			change.retire(r.Added)
		case c.Op == OpDisable && !c.Operator && (r.holder == 0 || !t.mayActOnClaim(r.holder, c)):
			reply.Code = NotAllowed
			return
		case c.Op == OpDisable:
			by := t.originOf(c)
			next.Disabled, next.Reason = t.nextToken(now), string(c.Value)
			next.Owner, next.Identity = cmp.Or(by.Owner, by.Remote), by.Identity
			next.DisabledAt = clockStart + int64(t.wallClock(now))/int64(time.Millisecond/clockTick)
		case r.Disabled == 0 || (c.Token != 0 && c.Token != r.Disabled):
			return
		case c.FindOnly:
			reply.Code, reply.Token = StillDisabled, r.Disabled
			return
		}
		change.retire(r.Disabled)
		change.Resources = append(change.Resources, next)
	}
}

func (l *ListChange) retire(token Token) {
	if token != 0 {
		l.Retired = append(l.Retired, token)
	}
}

// canApplyList reports whether an EventList is consistent with key eid (0 = none).
func (t *Table) canApplyList(e *Event, eid uint32) bool {
	if e.List == nil || len(e.List.Resources) == 0 {
		return e.List != nil
	}
	return len(e.Key) > 0 && len(e.Key) <= MaxKeyLength && (eid == 0 || t.entries.at(eid).isPool())
}

// applyList applies an EventList, and returns the ID of its key. That may be left empty.
func (t *Table) applyList(e *Event, at location) uint32 {
	if t.cfg.KeepTombstones {
		t.retired = append(t.retired, e.List.Retired...)
		t.retired = t.retired[max(len(t.retired)-maxRetired, 0):]
	}
	for _, r := range e.List.Resources {
		if at.entryID == 0 {
			at.entryID = t.newEntry(e.Key, at.keyHash, 1)
		}
		p := t.poolOf(t.entries.at(at.entryID))
		t.ObserveToken(max(r.Added, r.Disabled))
		t.setResource(p, r, p.find(r.Name).holder)
	}
	return at.entryID
}

// snapshotList appends the event that rebuilds a key's list, if it has one.
func (t *Table) snapshotList(k *keyEntry, key []byte, fx *Effects) {
	var listed []Resource
	for _, r := range t.resourcesOf(k) {
		if r.Added != 0 {
			listed = append(listed, r.Resource)
		}
	}
	if len(listed) > 0 {
		fx.Events = append(fx.Events, Event{Kind: EventList, Key: key, List: &ListChange{Resources: listed}})
	}
}
