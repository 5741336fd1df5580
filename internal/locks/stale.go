package locks

// A stale state is that of an active node that was paused or has crashed, so everything here happened
// after it. Tombstones do not keep all its outdated grants out of a merge: an expiry leaves none, and
// this node never saw a grant that was not replicated. So a table also records which grants have
// ended on which key, and a merge of a stale state restores no grant that they have overtaken.
//
// After a split brain that would be wrong, because the other node may still be serving the holder.

// endedGrant is an entry of Table.endedGrants.
type endedGrant struct {
	token            Token
	keyHash          uint32
	exclusive, bound bool
}

// recordEnded records the end of the holder at at.
func (t *Table) recordEnded(key []byte, at location) {
	if t.cfg.KeepEndedGrants {
		c := t.claims.at(at.claimID)
		exclusive := !t.holderPermit(t.entries.at(at.entryID), at.claimID).allowsManyHolders(c)
		t.endedGrants.add(endedGrant{Token(c.refOrToken), t.hashKey(key), exclusive, c.flags&Bound != 0}, t.tombstones.next)
	}
}

// endedSummary is Table.endedGrants, arranged for lookup. The zero value overtakes no grant.
type endedSummary struct {
	highest, highestExclusive map[uint32]Token // by key hash
	bound                     map[Token]bool
}

// AssumeStale declares that the other table is a stale state. Call it before the first Next.
func (m *Merger) AssumeStale() {
	s := endedSummary{map[uint32]Token{}, map[uint32]Token{}, map[Token]bool{}}
	for i := range m.t.endedGrants.count {
		g := m.t.endedGrants.at(i)
		s.highest[g.keyHash] = max(s.highest[g.keyHash], g.token)
		if g.exclusive {
			s.highestExclusive[g.keyHash] = max(s.highestExclusive[g.keyHash], g.token)
		}
		if g.bound {
			s.bound[g.token] = true
		}
	}
	m.localEnded = s
}

// overtakes reports whether a conflicting grant with a higher token has ended on c's key, or c is
// bound and has ended itself. Any other grant that has expired is restored: the other node may have
// confirmed an extension while it had no standby.
func (s *endedSummary) overtakes(keyHash uint32, c *claim, p permit) bool {
	token, conflicting := Token(c.refOrToken), s.highest
	if p.allowsManyHolders(c) {
		conflicting = s.highestExclusive
	}
	return conflicting[keyHash] > token || s.bound[token]
}
