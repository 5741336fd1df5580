package locks

// claimsPerOutcomeStep is how many claims SnapshotOutcomes can look through in the time that a snapshot takes for one.
const claimsPerOutcomeStep = 8

// SnapshotOutcomes is SnapshotForMerge for a receiver that has all of the table's events, and so will
// call ReduceToOutcomes. It leaves out the tombstones, and the claims that no outcome concerns.
// The table must not change between calls.
func (t *Table) SnapshotOutcomes(now Time, cursor uint64, atLeast int, fx *Effects) (next uint64) {
	if cursor&outcomeCursorBit != 0 {
		return t.SnapshotForMerge(now, cursor, atLeast, fx)
	}
	if cursor == 0 {
		fx.Events = append(fx.Events, Event{Kind: EventEpoch, Token: t.makeToken(t.tokenCounter)})
		if t.outcomes.count == 0 {
			return 0
		}
		t.offeredOutcomes = t.outcomeSet(Never)
	}
	work := 0
	next = uint64(t.walkEntries(uint32(cursor), func(_ uint32, k *keyEntry) bool {
		work += 1 + k.numClaims()
		t.snapshotClaimsWithOutcomes(now, k, fx)
		return work < claimsPerOutcomeStep*atLeast && len(fx.Events) < atLeast
	}))
	if next != 0 {
		return next
	}
	t.offeredOutcomes = outcomeSet{}
	return outcomeCursorBit
}

// snapshotClaimsWithOutcomes appends the key's claims whose ticket or token has an outcome. They show a
// merge that it is in use again.
func (t *Table) snapshotClaimsWithOutcomes(now Time, k *keyEntry, fx *Effects) {
	s, key := &t.offeredOutcomes, t.keyOf(k)
	keyHash := s.hashKey(key)
	hasOutcome := func(c *claim) bool {
		owned := s.hashClaim(keyHash, t, c)
		_, found := s.tickets[owned]
		return found || s.has(owned)
	}
	t.eachHolder(k, func(id uint32, c *claim) bool {
		if hasOutcome(c) || s.isDenied(keyHash, Token(c.refOrToken)) {
			t.snapshotHolder(now, fx.copyKey(key), id, fx)
		}
		return true
	})
	for id := k.queueHead; id != 0; id = t.claims.at(id).next {
		if hasOutcome(t.claims.at(id)) {
			t.snapshotWaiter(now, EventEnqueue, fx.copyKey(key), id, fx)
		}
	}
}
