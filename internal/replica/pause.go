package replica

import "time"

// pauseRecovery detects that the process was paused, and holds the node back until its peers have
// responded. Another node may have been promoted meanwhile.
type pauseRecovery struct {
	lastTickAt   Time
	recovering   bool
	detectedAt   Time
	awaitedPeers rankSet // the peers that must respond before recovery ends
	linkDeadline Time    // end of the wait for a link to an active node that only peers can reach; 0 if none was reported
	mustStepDown bool    // another node was promoted during the pause, so this one steps down regardless of rank
}

// Suspended reports time that the monotonic clock did not count, as when the host was suspended.
type Suspended struct{ For time.Duration }

func (Suspended) input() {}

// maxTickGap returns the longest time since the last tick that does not count as a pause.
func (m *Machine) maxTickGap() time.Duration { return (m.cfg.FailureTimeout + m.cfg.Heartbeat) / 2 }

// MayRead reports whether this node knows that it is active and has the cluster's state. Unlike
// MayServe, that holds during a switchover.
func (m *Machine) MayRead(now Time) bool {
	return m.role == Active && m.freezeCauses&^freezeSwitchover == 0 && now.Sub(m.pause.lastTickAt) <= m.maxTickGap()
}

// detectPause starts pause recovery if the last tick is too old. It runs on every input, because a
// message may arrive before the next tick. hidden is time that the monotonic clock did not count.
func (m *Machine) detectPause(hidden time.Duration) {
	gap := m.now.Sub(m.pause.lastTickAt)
	if gap+hidden <= m.maxTickGap() || len(m.cfg.Names) == 1 || m.exiting {
		return
	}
	m.pause.lastTickAt = m.now
	m.emitNote(FactPaused, Nobody, (gap + hidden).String())
	if !m.pause.recovering { // after a pause during recovery, keep waiting for the same peers
		m.pause.awaitedPeers = 0
	}
	m.pause.recovering = true
	m.pause.detectedAt = m.now
	m.pause.linkDeadline = 0
	m.frozenAt = min(m.frozenAt.Add(gap), m.now) // time spent paused does not count toward maxFreeze
	m.forEachPeer(func(r Rank, p *peer) {
		p.refusedAt = min(p.refusedAt.Add(gap), m.now) // refusals do not expire during the pause
		p.roundTrip.restart()
		if p.link != 0 {
			m.pause.awaitedPeers.add(r)
			p.linkSince = m.now // the silence was this node's, so keep the link
		} else if !p.dead && (m.role != Active || p.wasAlive) {
			m.pause.awaitedPeers.add(r) // no link yet, but the peer may be active
		}
	})
	m.takeover, m.election = incomingSwitchover{}, m.election.resetAfterPause()
	if m.role == Active {
		m.freeze(freezeAfterPause)
		if m.switchover.target != Nobody {
			m.failCandidate("the process was paused")
		}
		m.switchover = switchover{target: Nobody}
	}
	m.probePeers()
}

// resetAfterPause returns the election without the findings that a pause makes stale.
func (e election) resetAfterPause() election {
	return election{diverged: e.diverged, deadline: e.deadline}
}

// checkPauseRecovery ends the recovery once the peers have responded or timed out. If another node
// has become active, this one stays frozen in order to step down.
func (m *Machine) checkPauseRecovery() {
	w := &m.pause
	if !w.recovering {
		return
	}
	waiting, timedOut := false, m.now.Sub(w.detectedAt) >= m.relinkTimeout()
	reportedActive := Nobody
	m.forEachPeer(func(r Rank, p *peer) {
		answered := p.link != 0 && m.hasAnsweredProbe(r) && m.isAlive(r)
		isGone := p.dead && p.link == 0
		if w.awaitedPeers.has(r) && !answered && !isGone {
			waiting = true
		}
		if !answered || m.role != Active {
			return
		}
		if p.heartbeat.Role == Active {
			w.mustStepDown = true
			waiting = waiting || p.heartbeat.RecoveringFromPause // it was paused too; wait for its role to settle
		}
		if a, age, ok := m.activeReportedBy(r); ok && m.isUnreachableActive(a, age) {
			reportedActive = a
		}
	})
	if waiting && !timedOut {
		return
	}
	if reportedActive != Nobody && !w.mustStepDown {
		if w.linkDeadline == 0 {
			w.linkDeadline = m.now.Add(m.relinkTimeout())
		}
		if m.now < w.linkDeadline {
			return
		}
	}
	w.recovering = false
	m.emitNote(FactResumed, Nobody, "")
	if w.mustStepDown {
		m.freeze(freezeOffering) // grant nothing until the states are merged; see checkSplitBrain
		if m.isMerging() {       // a merge can grant keys, and the sender still has its state
			m.refuseAllIncoming("another became active during a pause")
		}
	}
	m.unfreeze(freezeAfterPause)
}
