package replica

import "time"

// A standby is in sync, as operators are told, once it has received its backlog and while it lags by no
// more than the failure-detection timeout. The active node judges that from the acknowledgements, and
// the standby from the positions in heartbeats. Lag alone never lets a reply skip its acknowledgement.

// lagSpansPerTimeout is the resolution of a lagMeter, per failure-detection timeout.
const lagSpansPerTimeout = 16

// lagMeter tracks the age of the events that a standby has yet to acknowledge. It groups them into
// spans, oldest first, and so errs toward a longer lag.
type lagMeter struct {
	spans [2 * lagSpansPerTimeout]lagSpan
	count int
}

type lagSpan struct {
	since Time // when its first event was appended
	upTo  Position
}

// add records events up to a position. They begin a new span if the last one is older than width.
func (l *lagMeter) add(now Time, upTo Position, width time.Duration) {
	if l.count == 0 || (l.count < len(l.spans) && now.Sub(l.spans[l.count-1].since) >= width) {
		l.spans[l.count].since = now
		l.count++
	}
	l.spans[l.count-1].upTo = upTo
}

func (l *lagMeter) acknowledge(p Position) {
	done := 0
	for done < l.count && !p.Less(l.spans[done].upTo) {
		done++
	}
	l.count = copy(l.spans[:], l.spans[done:l.count])
}

// lag returns the age of the oldest unacknowledged event, or 0 if there is none.
func (l *lagMeter) lag(now Time) time.Duration {
	if l.count == 0 {
		return 0
	}
	return now.Sub(l.spans[0].since)
}

// trackLag records that a stream has events up to the current position to deliver.
func (m *Machine) trackLag(out *bulkTransfer) {
	out.unacked.add(m.now, m.pos, m.cfg.FailureTimeout/lagSpansPerTimeout)
}

// isStandbyInSync reports whether the active node counts a peer as in sync.
func (m *Machine) isStandbyInSync(r Rank) bool {
	out := &m.outbound[r]
	hasBacklog := out.acked.Less(out.backlogUpTo) || out.acked.Less(m.gate.aloneUpTo)
	return out.synced && !hasBacklog && out.unacked.lag(m.now) <= m.cfg.FailureTimeout
}

// followerProgress is how a follower compares itself with the positions that the active node reports.
type followerProgress struct {
	inSyncUntil Time
	target      Position // a reported position that is not reached yet
	targetUntil Time     // what inSyncUntil becomes once it is
}

// checkProgress renews the time for which this follower counts as in sync.
func (m *Machine) checkProgress() {
	if !m.follow.isSynced() {
		return
	}
	p, source := &m.follow.progress, &m.peers[m.follow.source]
	reported, until := source.heartbeat.Position, source.heartbeatAt.Add(m.cfg.FailureTimeout)
	switch {
	case !m.pos.Less(reported):
		*p = followerProgress{until, reported, until}
	case !m.pos.Less(p.target):
		*p = followerProgress{p.targetUntil, reported, until}
	}
}

// isFollowerInSync reports whether this node has what the active node had within the last
// failure-detection timeout.
func (m *Machine) isFollowerInSync() bool {
	return m.follow.isSynced() && m.now < m.follow.progress.inSyncUntil
}
