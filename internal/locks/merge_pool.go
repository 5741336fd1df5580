package locks

import (
	"cmp"
	"slices"
)

// A merge treats a pool's list as an observed-remove set. A remove or an enable retires the tokens of
// the add and the disabling that it found, and what either side has retired has ended. Whatever else
// either side has stays. So an add that a remove has not seen beats it, as a disable beats an enable.

// readRetired records the adds and disablings that have ended on either side.
func (m *Merger) readRetired() {
	for _, token := range m.t.retired {
		m.endedOn[token] |= endedLocally
	}
	for _, token := range m.other.retired {
		m.endedOn[token] |= endedRemotely
	}
}

// copyRetired adds the other side's retired tokens that this table lacks.
func (m *Merger) copyRetired() {
	change := new(ListChange)
	for _, token := range m.other.retired {
		m.retire(token, change)
	}
	m.commitList(nil, change)
}

func (m *Merger) retire(token Token, change *ListChange) {
	if token != 0 && m.endedOn[token]&endedLocally == 0 && m.t.cfg.KeepTombstones {
		m.endedOn[token] |= endedLocally
		change.retire(token)
	}
}

func (m *Merger) commitList(key []byte, change *ListChange) {
	if len(change.Resources)+len(change.Retired) == 0 {
		return
	}
	m.t.event = Event{Kind: EventList, Key: key, List: change}
	hash := m.t.hashKey(key)
	m.t.commit(m.now, location{keyHash: hash, entryID: m.t.findEntry(key, hash)}, m.fx)
}

// mergedList returns the change that turns the local list into the merged one, and whether each name
// in that is enabled.
func (m *Merger) mergedList(local, remote []*resource) (change *ListChange, isEnabled map[string]bool) {
	change, isEnabled = new(ListChange), map[string]bool{}
	m.fx.work += len(local) + len(remote)
	ours, theirs := &pool{resources: local}, &pool{resources: remote}
	var names []string
	for _, r := range slices.Concat(local, remote) {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		a, b := ours.find(name).Resource, theirs.find(name).Resource
		merged := m.mergedResource(a, b)
		for _, token := range [...]Token{a.Added, a.Disabled, b.Added, b.Disabled} {
			if token != merged.Added && token != merged.Disabled {
				m.retire(token, change)
			}
		}
		if merged != a {
			change.Resources = append(change.Resources, merged)
		}
		if merged.Added != 0 {
			isEnabled[name] = merged.Disabled == 0
		}
	}
	return change, isEnabled
}

// mergedResource keeps the later add and the later disabling of those that have not ended.
func (m *Merger) mergedResource(a, b Resource) Resource {
	live := func(token Token) Token {
		if m.endedOn[token] != 0 {
			return 0
		}
		return token
	}
	added := max(live(a.Added), live(b.Added))
	merged := slices.MaxFunc([]Resource{a, b}, func(a, b Resource) int { return cmp.Compare(live(a.Disabled), live(b.Disabled)) })
	if added == 0 || live(merged.Disabled) == 0 {
		merged = Resource{Name: a.Name}
	}
	merged.Added = added
	return merged
}

// mergeListOnly applies the other side's removes and enables to a pool that it does not have.
func (m *Merger) mergeListOnly(k *keyEntry) {
	change, _ := m.mergedList(m.t.resourcesOf(k), nil)
	m.commitList(m.t.keyOf(k), change)
	m.t.reviewPool(k)
}

// mergePool is mergeKey's choice of the grants, and its merge of the lists, if either side has a pool.
// The key ends as a pool if that has a resource or a holder, and the claims of the other kind go. It
// returns the number of m.candidates to keep.
func (m *Merger) mergePool(theirs *keyEntry, at *location) (kept int) {
	var local, remote []*resource
	if !m.IsUnanswered() {
		remote = m.other.resourcesOf(theirs)
	}
	if at.entryID != 0 {
		local = m.t.resourcesOf(m.t.entries.at(at.entryID))
	}
	change, isEnabled := m.mergedList(local, remote)
	m.candidates = slices.DeleteFunc(m.candidates, func(g mergeCandidate) bool {
		return g.claim.pooled && m.isUnsent(g, at.entryID) && !isEnabled[m.other.resourceOf(g.claim)]
	})
	isPool := len(isEnabled) > 0 || slices.ContainsFunc(m.candidates, func(g mergeCandidate) bool { return g.claim.pooled })
	if isPool {
		kept = m.chooseResourceHolders()
	} else {
		kept = m.chooseWinners()
	}
	if at.entryID != 0 && m.t.entries.at(at.entryID).isPool() != isPool {
		m.failAllWaiters(m.t.entries.at(at.entryID))
	}
	m.dropLosers(theirs, at.entryID, kept)
	key := m.other.keyOf(theirs)
	m.commitList(key, change)
	if eid := m.t.findEntry(key, at.keyHash); eid != 0 {
		m.t.dropIfEmpty(eid)
	}
	at.entryID = m.t.findEntry(key, at.keyHash)
	return kept
}

// isUnsent reports whether g is a remote grant that is known not to have reached its client. To import it
// would be to grant its resource now. eid is the local key (0 = none).
func (m *Merger) isUnsent(g mergeCandidate, eid uint32) bool {
	if g.isLocal {
		return false
	}
	var waiter uint32
	if eid != 0 {
		waiter = m.t.findWaiter(eid, g.claim.ticket)
	}
	return m.IsUnanswered() || (waiter != 0 && m.t.isConnected(m.t.claims.at(waiter).session))
}

// chooseResourceHolders is chooseWinners for a pool.
func (m *Merger) chooseResourceHolders() (kept int) {
	slices.SortStableFunc(m.candidates, deliveredFirst)
	clear(m.keptTickets)
	taken := map[string]bool{"": true} // the holder of a plain lock has no resource
	var rest []mergeCandidate
	for _, g := range m.candidates {
		side := m.other
		if g.isLocal {
			side = m.t
		}
		name := side.resourceOf(g.claim)
		if _, duplicate := m.keptTickets[g.claim.ticket]; duplicate || taken[name] {
			rest = append(rest, g)
			continue
		}
		taken[name] = true
		m.keep(g, kept)
		kept++
	}
	copy(m.candidates[kept:], rest)
	return kept
}

// canServe reports whether a waiter with that pattern, or none, can ever be granted key eid (0 = a new one).
func (t *Table) canServe(eid uint32, pattern string) bool {
	if eid == 0 || !t.entries.at(eid).isPool() {
		return pattern == ""
	}
	return t.pools[t.entries.at(eid)].hasMatch(pattern)
}

// failAllWaiters empties the queue of a key that changes between a lock and a pool.
func (m *Merger) failAllWaiters(k *keyEntry) {
	code, message := IsPool, isPoolText
	if k.isPool() {
		code, message = NotPool, notPoolText
	}
	for k.queueHead != 0 {
		m.t.failWaiter(m.now, k.queueHead, code, message, m.fx)
	}
}
