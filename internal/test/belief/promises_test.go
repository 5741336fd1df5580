package belief

import (
	"time"
)

// promises records what docs/reference/guarantees.md no longer promises after the faults so far. It is
// guarded by world.mu.
type promises struct {
	stateAtRiskAt  time.Time     // from when answered requests may be lost; zero if they may not
	queueAtRisk    bool          // a waiter may have been disconnected for longer than the grace
	nodeWasLost    bool          // a node has failed or stopped, which a client that does not list all nodes may depend on
	idAtRisk       bool          // all nodes may have been down at once, with no disk to keep the cluster ID
	nodeFaultUntil time.Duration // when the last fault of a node, its disk or its links ends
	outageUntil    time.Duration // until when a client that lists all nodes may have to wait for service
}

// recoveryTime is the time after a fault within which every client is served again. A client pings an
// idle connection after 5 s, gives it up 3 s later, and reconnects every 3 s.
const recoveryTime = 12 * sec

func (w *world) isStateSafeLocked() bool { return w.stateAtRiskAt.IsZero() }

// canFindClusterLocked reports whether a client is sure to find the nodes again. If its only address
// is gone, it needs the cluster ID to recognize the others after they have restarted.
func (w *world) canFindClusterLocked(route string) bool {
	return route != "via-one-address" || w.moves[movingRank] == 0 || !w.idAtRisk
}

// isLossless reports whether no fault can lose an answered request.
func (s setup) isLossless() bool {
	return s.is("mode", "raft") || s.is("mode", "single") && s.is("JOURNAL", "always")
}

// limitPromises must be called just before a fault.
func (w *world) limitPromises(f fault) {
	if f.sparesNodes() {
		return
	}
	settled, standby := f.settled, !f.at.node.Active().Here
	planned := f.kind == "switchover" || f.kind == "interrupted-switchover" // the interruption is a fault of its own
	loneStandby := settled && standby && f.kind != "partition" && f.kind != "power" && f.kind != "slow-disk"
	mayLose := !planned && w.mayLoseState(f, standby)

	w.mu.Lock()
	defer w.mu.Unlock()
	if mayLose && w.isStateSafeLocked() {
		w.logLocked("from now on, answered requests may be lost")
		w.stateAtRiskAt = time.Now()
	}
	if !planned {
		w.nodeWasLost = true
		w.idAtRisk = w.idAtRisk || w.is("DATA_DIR", "") && (f.kind == "power" || !settled)
		w.nodeFaultUntil = max(w.nodeFaultUntil, w.now()+f.span)
	}
	if !loneStandby {
		w.outageUntil = max(w.outageUntil, w.now()+f.span+recoveryTime)
	}
	// A waiter that lists all nodes notices a closed connection at once, and a silent one after 4 s.
	// The loss of a standby matters only if the active node steps down meanwhile.
	quick := planned || loneStandby && (!f.interrupts || w.grace() == 5*sec) ||
		w.nodes > 1 && (f.kind == "restart" || (f.kind == "crash" || f.kind == "move") && w.grace() == 5*sec)
	w.queueAtRisk = w.queueAtRisk || mayLose || !settled || !quick
}

// mayLoseState follows the table at the top of docs/reference/guarantees.md.
func (w *world) mayLoseState(f fault, standby bool) bool {
	switch {
	case w.isLossless() || f.kind == "slow-disk":
		return false
	case w.nodes == 1:
		return f.kind != "freeze" && (f.kind != "restart" || w.is("JOURNAL", "off"))
	case !f.settled || f.kind == "partition":
		return true
	case f.kind == "power":
		return !w.is("JOURNAL", "always")
	case standby || f.kind == "restart":
		return false
	}
	return w.is("mode", "async")
}
