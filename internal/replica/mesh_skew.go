package replica

import "time"

// PeerClock reports how far a peer's wall clock is ahead of this node's, give or take
// the time that a message takes. Peers that are refused are reported too.
type PeerClock struct {
	Peer Rank
	Skew time.Duration
}

// ClockAdjusted reports a step of this node's wall clock.
type ClockAdjusted struct{ By time.Duration }

func (PeerClock) action()    {}
func (ClockAdjusted) input() {}

// skewWindow collects the clock readings in a peer's heartbeats. Delay can only
// lower a reading, so the highest one is the best.
type skewWindow struct {
	endsAt     Time
	maxReading int64 // the peer's wall clock at this node's Time 0, in milliseconds
}

// sampleClock records the wall clock in a peer's heartbeat, and reports the skew once per window.
func (m *peerMesh) sampleClock(r Rank, wall int64) {
	w, elapsed := &m.peers[r].skew, m.wallMillis()-m.cfg.WallAtZero
	w.maxReading = max(w.maxReading, wall-elapsed)
	if m.now < w.endsAt {
		return
	}
	if w.endsAt != 0 {
		oneWay := m.peers[r].roundTrip.estimate / 2
		m.reportSkew(r, w.maxReading+elapsed+oneWay.Milliseconds())
	}
	*w = skewWindow{endsAt: m.now.Add(m.cfg.FailureTimeout), maxReading: wall - elapsed}
}

func (m *peerMesh) reportSkew(r Rank, wall int64) {
	if r != Nobody {
		m.actions.emit(PeerClock{Peer: r, Skew: time.UnixMilli(wall).Sub(time.UnixMilli(m.wallMillis()))})
	}
}
