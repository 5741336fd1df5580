package locks_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	. "holdfast/internal/locks"
)

// isPool reports whether the key has a resource, or a claim of one.
func (k *modelKey) isPool() bool {
	return len(k.list) > 0 || slices.ContainsFunc(slices.Concat(k.holders, k.queue), (*modelClaim).isPooled)
}

func (c *modelClaim) isPooled() bool { return c.origin.Resource != "" }

func (k *modelKey) isEmpty() bool { return len(k.holders)+len(k.queue)+len(k.list) == 0 }

func patternMatches(pattern, name string) bool {
	if strings.HasSuffix(pattern, "*") {
		return strings.HasPrefix(name, pattern[:len(pattern)-1])
	}
	return pattern == name
}

// matches returns the listed names that match a pattern, sorted.
func (k *modelKey) matches(pattern string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.list)), func(name string) bool { return !patternMatches(pattern, name) })
}

func (k *modelKey) holderOf(name string) *modelClaim {
	for _, h := range k.holders {
		if h.origin.Resource == name {
			return h
		}
	}
	return nil
}

// available returns the names that match a pattern and can be granted, longest free first.
func (k *modelKey) available(pattern string) []string {
	names := slices.DeleteFunc(k.matches(pattern), func(name string) bool { return k.list[name].Disabled != 0 || k.holderOf(name) != nil })
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(k.freeSince[a], k.freeSince[b]) })
	return names
}

// noteFreed makes a resource the one that has been free for the shortest time.
func (m *model) noteFreed(k *modelKey, name string) {
	m.lastTurn++
	k.freeSince[name] = m.lastTurn
}

// resourceViews returns the listed resources and the removed ones that are still held.
func (k *modelKey) resourceViews() (views []ResourceView) {
	for name, r := range k.list {
		v := ResourceView{Name: name, Reason: r.Reason, Disabling: r.Disabled, DisabledBy: r.Owner, DisabledIdentity: r.Identity}
		if r.Disabled != 0 {
			v.State, v.DisabledAt = ResourceDisabled, time.UnixMilli(r.DisabledAt).UTC()
		}
		if k.holderOf(name) != nil {
			v.State = ResourceHeld
		}
		views = append(views, v)
	}
	for _, h := range k.holders {
		if _, listed := k.list[h.origin.Resource]; h.isPooled() && !listed {
			views = append(views, ResourceView{Name: h.origin.Resource, State: ResourceHeld, Reason: "removed"})
		}
	}
	slices.SortFunc(views, func(a, b ResourceView) int { return cmp.Compare(a.Name, b.Name) })
	return views
}

// poolRefusal returns the error code for an acquire whose pattern, or lack of one, does not suit the key.
func (m *model) poolRefusal(k *modelKey, c *Command) Code {
	switch hasPattern := len(c.Resource) > 0; {
	case !hasPattern && k.isPool():
		return IsPool
	case !hasPattern:
		return 0
	case c.Slots > 1 || c.Resize || c.Flags&(Shared|Contended) != 0:
		return BadResource
	case m.version < 5:
		return UpgradeNeeded
	case !k.isPool():
		return NotPool
	}
	return 0
}

// acquireResource handles a new attempt on a pool.
func (m *model) acquireResource(now Time, k *modelKey, c *Command) {
	pattern := string(c.Resource)
	switch free := k.available(pattern); {
	case len(k.matches(pattern)) == 0:
		m.reply(c, NoSuchResource)
	case len(free) > 0:
		h := m.newClaim(now, k, c)
		h.origin.Resource = free[0]
		m.grant(now, h)
	case c.Flags&Try != 0:
		m.replyWith(c, k.explained(Reply{Code: NotGranted, Held: true}, pattern))
	default:
		m.enqueue(now, m.newClaim(now, k, c), c)
	}
}

// explained adds to r a holder of an enabled match or, if there is none, a disabled match.
func (k *modelKey) explained(r Reply, pattern string) Reply {
	r.Holder = nil
	names := k.matches(pattern)
	if i := slices.IndexFunc(names, func(name string) bool { return k.list[name].Disabled == 0 }); i >= 0 {
		if h := k.holderOf(names[i]); h != nil {
			r.Holder = &h.origin
		}
	} else if len(names) > 0 {
		r.Resource, r.Detail = names[0], k.list[names[0]].Reason
	}
	return r
}

// servePool gives each available resource to its oldest match, and fails the waiters that match nothing.
func (m *model) servePool(now Time, k *modelKey, from Time) {
	isOver := func(w *modelClaim) bool {
		switch {
		case w.expiresAt() < from:
			m.dequeue(now, w, w.expiryReason())
		case m.isAbandoned(w):
			m.dequeue(now, w, ByDetach)
		default:
			return false
		}
		return true
	}
	for _, name := range k.available("*") {
		for _, w := range slices.Clone(k.queue) {
			if patternMatches(w.origin.Resource, name) && !isOver(w) {
				k.queue = removeClaim(k.queue, w)
				w.origin.Resource = name
				m.grant(now, w)
				break
			}
		}
	}
	for _, w := range slices.Clone(k.queue) {
		if len(k.matches(w.origin.Resource)) == 0 && !isOver(w) {
			m.failWaiter(now, w, NoSuchResource)
		}
	}
}

func (m *model) failWaiter(now Time, w *modelClaim, code Code) {
	m.sendReply(Reply{To: w.session, Ref: w.ref, Op: OpAcquire, Code: code, Key: w.key.name, Ticket: w.ticket})
	w.session = 0
	m.dequeue(now, w, ByRemoval)
}

// changeList handles an add, a remove, a disable or an enable.
func (m *model) changeList(now Time, k *modelKey, c *Command) {
	change := &ListChange{Op: c.Op}
	reply := m.planListChange(now, k, c, change)
	m.replyWith(c, reply)
	if reply.Code == ListChanged && len(change.Resources) > 0 {
		m.applyList(k, change, new(m.originOf(c)))
		m.serveQueue(now, k, m.commandTime(now))
	}
}

func (m *model) planListChange(now Time, k *modelKey, c *Command, change *ListChange) Reply {
	names := slices.Compact(slices.Sorted(slices.Values(c.Resources)))
	if c.Op == OpDisable || c.Op == OpEnable {
		names = []string{string(c.Resource)}
	}
	switch {
	case m.version < 5:
		return Reply{Code: UpgradeNeeded}
	case !k.isPool() && (c.Op != OpAddResources || !k.isEmpty()):
		return Reply{Code: NotPool}
	case c.Op == OpAddResources && slices.ContainsFunc(names, func(name string) bool { return name == "" || strings.Contains(name, "*") }):
		return Reply{Code: BadResource}
	}
	for _, name := range names {
		r, listed := k.list[name]
		h, by := k.holderOf(name), m.originOf(c)
		ended := []Token{r.Disabled}
		switch {
		case c.Op == OpAddResources && listed:
			continue
		case c.Op == OpAddResources:
			r = Resource{Name: name, Added: m.nextToken(now)}
		case !listed:
			return Reply{Code: NoSuchResource}
		case c.Op == OpRemoveResources:
			ended = []Token{r.Added, r.Disabled}
			r = Resource{Name: name}
		case c.Op == OpDisable && !c.Operator && (h == nil || h.origin.Identity != by.Identity):
			return Reply{Code: NotAllowed}
		case c.Op == OpDisable:
			at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(m.wallClock(now)) * 500)
			r = Resource{Name: name, Added: r.Added, Disabled: m.nextToken(now), Reason: string(c.Value), Owner: by.Owner, Identity: by.Identity, DisabledAt: at.UnixMilli()}
		case r.Disabled != 0 && c.FindOnly:
			return Reply{Code: StillDisabled, Token: r.Disabled}
		case r.Disabled != 0 && (c.Token == 0 || c.Token == r.Disabled):
			r = Resource{Name: name, Added: r.Added}
		default:
			continue
		}
		change.Resources = append(change.Resources, r)
		change.Retired = append(change.Retired, slices.DeleteFunc(ended, func(t Token) bool { return t == 0 })...)
	}
	return Reply{Code: ListChanged}
}

// applyList applies and records a change, unless it is empty. k is nil if it has no resources.
func (m *model) applyList(k *modelKey, change *ListChange, by *Origin) {
	if len(change.Resources)+len(change.Retired) == 0 {
		return
	}
	e := Event{Kind: EventList, List: change, Origin: by}
	if k != nil {
		e.Key = k.name
	}
	m.recordEvent(e)
	m.retired = append(m.retired, change.Retired...)
	for _, r := range change.Resources {
		if before, listed := k.list[r.Name]; !listed || before.Disabled != 0 {
			m.noteFreed(k, r.Name)
		}
		k.list[r.Name] = r
		if r.Added == 0 {
			delete(k.list, r.Name)
		}
		m.listTokens = append(m.listTokens, r.Added, r.Disabled)
		m.tokenCounter = max(m.tokenCounter, uint64(max(r.Added, r.Disabled))/8)
	}
}

// mergedList returns the change that merges a remote list into k's, and the merged list.
func (m *model) mergedList(k *modelKey, theirs map[string]Resource) (change *ListChange, list map[string]Resource) {
	change, list = new(ListChange), map[string]Resource{}
	names := slices.Concat(slices.Collect(maps.Keys(k.list)), slices.Collect(maps.Keys(theirs)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		sides := []Resource{k.list[name], theirs[name]}
		hasEnded := func(t Token) bool { return slices.Contains(m.retired, t) || slices.Contains(m.retiredThere, t) }
		merged := Resource{Name: name}
		for _, r := range sides {
			if !hasEnded(r.Added) {
				merged.Added = max(merged.Added, r.Added)
			}
		}
		for _, r := range sides {
			if merged.Added != 0 && !hasEnded(r.Disabled) && r.Disabled > merged.Disabled {
				r.Added = merged.Added
				merged = r
			}
		}
		for _, t := range []Token{sides[0].Added, sides[0].Disabled, sides[1].Added, sides[1].Disabled} {
			if !slices.Contains(slices.Concat(m.retired, change.Retired, []Token{0, merged.Added, merged.Disabled}), t) {
				change.Retired = append(change.Retired, t)
			}
		}
		if ours := sides[0]; merged.Added != ours.Added || merged.Disabled != ours.Disabled {
			change.Resources = append(change.Resources, merged)
		}
		if merged.Added != 0 {
			list[name] = merged
		}
	}
	return change, list
}

// chooseResourceHolders returns one grant for each resource.
func chooseResourceHolders(grants map[Token]*modelClaim) []*modelClaim {
	kept := new(modelKey)
	for _, token := range tokensByPrecedence(grants) {
		if c := grants[token]; c.isPooled() && kept.holderOf(c.origin.Resource) == nil && findByTicket(kept.holders, c.ticket) == nil {
			kept.holders = append(kept.holders, c)
		}
	}
	return kept.holders
}
