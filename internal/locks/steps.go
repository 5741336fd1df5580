package locks

// One release can grant a key to thousands of waiters, and one request can find thousands of expired
// holders. Config.MaxStep spreads such work over several calls. The queue keeps its order meanwhile,
// so a new request waits behind it, or fails if it is a Try.

// minStep is the number of claims that a loop may handle although its step is full. So a busy key does
// not change the results for small keys in the same batch.
const minStep = 8

// mayContinue reports whether a loop that has handled done claims may handle another, and counts it.
func (t *Table) mayContinue(done int, fx *Effects) bool {
	fx.work++
	return !t.isStepFull(fx) || done < min(minStep, t.cfg.MaxStep)
}

func (t *Table) isStepFull(fx *Effects) bool { return fx.work > t.cfg.MaxStep && t.cfg.MaxStep != 0 }

// countVisit counts a pass over all claims and resources of a key, for callers whose own limit is in keys.
func (t *Table) countVisit(k *keyEntry, fx *Effects) {
	if n := k.numClaims() + len(t.resourcesOf(k)); n > minStep {
		fx.work += n
	}
}

// unfinishedHandoffs are the keys at which serveQueue has stopped early.
type unfinishedHandoffs struct {
	freedAt map[uint32]Time // the argument for serveQueue, by entry ID
	order   []uint32        // the entry IDs; may include some that have left freedAt
}

func (u *unfinishedHandoffs) any() bool { return len(u.order) > 0 }

func (u *unfinishedHandoffs) add(eid uint32, freedAt Time) {
	if u.freedAt == nil {
		u.freedAt = map[uint32]Time{}
	}
	if _, found := u.freedAt[eid]; !found {
		u.order = append(u.order, eid)
	}
	u.freedAt[eid] = freedAt
}

func (u *unfinishedHandoffs) remove(eid uint32) {
	if u.any() {
		delete(u.freedAt, eid)
	}
}

// continueHandoff serves more of the key's queue if that is unfinished, and reports whether the key
// still has claims.
func (t *Table) continueHandoff(now Time, eid uint32, fx *Effects) bool {
	freedAt, found := t.handoffs.freedAt[eid]
	return !found || t.serveQueue(now, eid, freedAt, fx)
}

// continueNextHandoff serves more of one queue. The keys take turns.
func (t *Table) continueNextHandoff(now Time, fx *Effects) {
	u := &t.handoffs
	eid := u.order[0]
	u.order = u.order[1:]
	if freedAt, found := u.freedAt[eid]; found {
		delete(u.freedAt, eid)
		t.serveQueue(now, eid, freedAt, fx)
	}
}
