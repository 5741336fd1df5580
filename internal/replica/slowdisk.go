package replica

import "time"

// With Config.Journal, every reply waits for the disks of the active node and of one standby. So a node
// with a slow disk leaves the active role to a standby with a sound one, and does not ask for it. It stays
// eligible and keeps acknowledging, because it may be the only standby.

// diskState is what the machine knows about the disk that replies wait for.
type diskState struct {
	meter            DiskMeter
	sampled          bool // the owner feeds DiskSampled
	nextProbeAt      Time
	nextSwitchoverAt Time
}

// handleDiskSampled measures the disk, and asks for a write if a decision depends on an idle one.
func (m *Machine) handleDiskSampled(took time.Duration) {
	d := &m.disk
	d.sampled = true
	if m.pause.detectedAt != 0 { // the disk is not to blame for a write that spans a pause
		took = min(took, m.now.Sub(m.pause.detectedAt))
	}
	if warning := d.meter.Observe(m.now, took); warning != "" {
		m.emitNote(FactSlowDisk, Nobody, warning)
	}
	matters := d.meter.IsSuspect(m.now) || m.awaitsFailback()
	if matters && m.stateComplete && d.meter.IsIdle(m.now) && m.now >= d.nextProbeAt {
		d.nextProbeAt = m.now.Add(diskProbeInterval)
		m.actions.emit(ProbeDisk{})
	}
}

// Disk returns the health of this node's disk.
func (m *Machine) Disk() DiskHealth {
	if !m.disk.sampled {
		return ""
	}
	return m.disk.meter.Health(m.now)
}

func (m *Machine) hasSlowDisk(r Rank) bool { return m.peers[r].heartbeat.Disk == DiskSlow }

// isDiskProvenSound reports whether this node's disk is no reason against a failback.
func (m *Machine) isDiskProvenSound() bool {
	return !m.HasFullDisk() && (!m.disk.sampled || m.disk.meter.IsProvenSound(m.now))
}

// shouldLeaveSlowDisk reports whether the active node's writes have been slow for more than a brief
// stall, and a standby could do better.
func (m *Machine) shouldLeaveSlowDisk() bool {
	if !m.disk.meter.lasting || m.now < m.disk.nextSwitchoverAt || !m.peersSendingState.isEmpty() {
		return false
	}
	found := false
	m.forEachPeer(func(r Rank, _ *peer) { found = found || (m.isSwitchoverCandidate(r) && m.drawback(r) == NoDrawback) })
	return found
}

// leaveSlowDisk starts the switchover. Each attempt that fails freezes the node, so they are spaced out.
func (m *Machine) leaveSlowDisk() {
	m.disk.nextSwitchoverAt = m.now.Add(2 * m.cfg.FailureTimeout)
	m.startSwitchover(WhySlowDisk, MaxNodes, Nobody)
}

// stepAsideForSoundDisk leaves the election to a standby that reports a sound disk if this one's is
// slow, and reports whether it did. A release that reports none might serve without this node's state.
func (m *Machine) stepAsideForSoundDisk() bool {
	found := false
	m.forEachPeer(func(r Rank, p *peer) {
		found = found || (m.isAlive(r) && p.heartbeat.candidateClass() == classStandby && p.heartbeat.Disk == DiskOK)
	})
	if !found || m.role != Standby || m.Disk() != DiskSlow {
		return false
	}
	m.stepAside(WhySlowDisk)
	return true
}
