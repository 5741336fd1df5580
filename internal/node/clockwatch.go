package node

import (
	"log/slog"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

const (
	// clockNoise is the threshold below which a difference between two readings is ignored.
	clockNoise = 10 * time.Millisecond

	// Clocks disagree above skewWarnThreshold and agree below skewClearThreshold. The gap keeps warnings from flapping.
	skewWarnThreshold  = time.Second
	skewClearThreshold = skewWarnThreshold / 2
)

// clockWatch compares the node's clock with the system's and with its peers'.
type clockWatch struct {
	stepped, suspended time.Duration // last results of Clock.Stepped and Clock.Suspended
	adopted            time.Duration // the part of stepped that a peer has confirmed
	peerSkew           [replica.MaxNodes]time.Duration
	skewWarned         [replica.MaxNodes]bool
}

// watchClocksLocked detects a suspend or VM pause that stopped the monotonic clock. It runs before
// anything is decided. A suspend advances the wall clock too, so the boot clock, which takes system
// calls, is otherwise read only once per tick.
func (n *Node) watchClocksLocked(now locks.Time) {
	if n.cluster == nil {
		return
	}
	w := &n.clockWatch
	step := n.clock.Stepped() - w.stepped
	if step.Abs() < clockNoise && now < n.nextTickAt {
		return
	}
	slept := max(n.clock.Suspended()-w.suspended, 0)
	w.stepped += step
	w.suspended += slept
	if step.Abs() > skewWarnThreshold {
		n.logLocked(slog.LevelWarn, "the system clock jumped: fencing tokens keep this node's own time until a peer's clock confirms the change; restart the node to apply the change regardless",
			"event", "clock-step", "step", step.Round(time.Millisecond).String())
	}
	if hidden := max(step, slept); hidden >= clockNoise && n.priorityMachine != nil { // Raft confirms every reply anyway
		n.stepLocked(now, replica.Suspended{For: hidden})
	}
}

// recordPeerSkewLocked records a peer's clock skew and warns if it is large. If the system clock
// agrees with the peer, this node's clock is the wrong one, and is corrected. A step that no peer
// confirms is not adopted, because it could push the fencing tokens into the future.
func (n *Node) recordPeerSkewLocked(now locks.Time, a replica.PeerClock) {
	w := &n.clockWatch
	w.peerSkew[a.Peer] = a.Skew
	if step := w.stepped - w.adopted; a.Skew.Abs() > skewClearThreshold && step.Abs() > skewClearThreshold && (a.Skew-step).Abs() < skewClearThreshold {
		n.adoptClockLocked(now, step)
	}
	switch skew := w.peerSkew[a.Peer]; {
	case skew.Abs() < skewClearThreshold:
		w.skewWarned[a.Peer] = false
	case skew.Abs() > skewWarnThreshold && !w.skewWarned[a.Peer]:
		w.skewWarned[a.Peer] = true
		n.logLocked(slog.LevelWarn, "clock skew: fencing tokens follow the fastest clock, and can fall after a restart without a data directory; synchronize the clocks",
			"event", "clock-skew", "peer", n.nodeNameLocked(a.Peer), "skew", skew.String())
	}
}

// adoptClockLocked moves the token clock and the time that peers are told. Leases are not affected.
func (n *Node) adoptClockLocked(now locks.Time, step time.Duration) {
	n.clockWatch.adopted += step
	n.clock.display.confirm(now, step)
	n.cfg.Table.ClockAtZero += uint64(step / tokenTick)
	n.table.SetClock(n.cfg.Table.ClockAtZero)
	clear(n.clockWatch.peerSkew[:]) // the skews were measured against the old clock
	n.stepLocked(now, replica.ClockAdjusted{By: step})
	n.logLocked(slog.LevelInfo, "adopted the system clock, which a peer confirms", "event", "clock-adopted", "step", step.Round(time.Millisecond).String())
}
