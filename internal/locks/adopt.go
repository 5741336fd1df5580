package locks

// Adopt replaces the replicated state with that of other, which must have the same seed and clock, and
// must not be used afterwards. The table must not be active. Its sessions stay, and its token counter
// does not fall.
//
// It takes over other's memory, so its cost does not depend on the number of keys on either side. Copying
// or freeing a million would keep a node from its heartbeats for longer than its peers wait.
func (t *Table) Adopt(other *Table) {
	for i := range t.sessions {
		if s := &t.sessions[i]; s.attached {
			s.originID = other.origins.intern(t.origins.at(s.originID))
		}
	}
	other.cfg = t.cfg
	other.sessions = t.sessions
	other.tokenCounter = max(other.tokenCounter, t.tokenCounter)
	other.clockLimit = t.clockLimit
	other.diskLimit = t.diskLimit
	other.attempts = t.attempts
	other.holdTimes = t.holdTimes
	other.lastSplitID = t.lastSplitID
	other.epoch.ended = t.epoch.ended
	other.onEnd = t.onEnd
	other.receivedOutcomes = outcomeSet{}
	*t = *other
}
