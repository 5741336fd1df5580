package node

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
	"holdfast/internal/replica"
)

// Metrics is a snapshot of a node's measurements. Counts are since the node started.
type Metrics struct {
	Role            Role
	Epoch           locks.Token
	Seq             uint64 // events in this epoch
	Stats           locks.Stats
	ClusterVersion  locks.Version
	TokenAhead      time.Duration   // how far tokens are ahead of the token clock; 0 if they are not
	Traffic         []Traffic       // per transport
	Granted         locks.Histogram // wait times of queued acquires that were granted
	TimedOut        locks.Histogram // wait times of acquires that timed out
	Held            locks.Histogram // hold times of the grants that ended on this node
	Expired         uint64          // expired leases; counted on a standby too
	Superseded      uint64          // grants that lost a conflict in a merge
	DivergentEvents uint64          // replicated events that could not be applied
	Transfers       Transfers
	Transports      TransportCounts
	RoleChanges     map[RoleChange]uint64

	// Raft mode only.
	Quorum  *Quorum
	Commits locks.Histogram // from proposal to commit, on the active node
	Syncs   locks.Histogram // writes to the log, fsync included
}

// zeroRoleChanges returns every count at 0, because Prometheus sees no increase in a series that begins at 1.
func zeroRoleChanges() map[RoleChange]uint64 {
	counts := map[RoleChange]uint64{}
	for _, to := range []Role{Active, Standby, Joining} {
		for _, why := range replica.Whys() {
			counts[RoleChange{to, why.String()}] = 0
		}
	}
	return counts
}

// Transfers counts snapshots and switchovers.
type Transfers struct {
	Snapshots         uint64 // complete snapshots sent
	Switchovers       uint64 // completed switchovers from this node
	FailedSwitchovers uint64 // abandoned switchovers from this node
}

// RoleChange is the key by which role changes are counted. Both fields come from small fixed sets.
type RoleChange struct {
	To     Role
	Reason string
}

// Metrics returns the current measurements. It holds the mutex for a few microseconds.
func (n *Node) Metrics() *Metrics {
	n.mu.Lock()
	defer n.mu.Unlock()
	epoch, seq := n.positionLocked()
	return &Metrics{
		Role: n.roleLocked(), Epoch: epoch, Seq: seq, Stats: n.table.Stats(), TokenAhead: n.tokenAheadLocked(),
		Traffic: slices.Clone(n.traffic[1:]), Granted: n.counters.grantedWaits, TimedOut: n.counters.timedOutWaits, Held: *n.table.HoldTimes(),
		Expired: n.counters.expiries, Superseded: n.counters.superseded, DivergentEvents: n.divergentEvents, Transfers: n.transfers,
		Transports: n.transportCounters.snapshot(), RoleChanges: maps.Clone(n.roleChanges),
		ClusterVersion: n.table.Version(), Quorum: n.engine.Quorum(), Commits: n.commitLatency, Syncs: n.logSyncLatency,
	}
}

// Replies returns the number of replies and pushes with code c, over all transports.
func (m *Metrics) Replies(c locks.Code) (sum uint64) {
	for i := range m.Traffic {
		sum += m.Traffic[i].Total(c)
	}
	return sum
}

// tokenAheadLocked returns how long the token clock needs to reach the highest token.
func (n *Node) tokenAheadLocked() time.Duration {
	byClock := n.cfg.Table.ClockAtZero + uint64(n.clock.now())/uint64(tokenTick)
	byCount := uint64(n.table.Stats().Highest) >> 3
	if byCount <= byClock {
		return 0
	}
	return time.Duration(byCount-byClock) * tokenTick
}

// TransportCounts counts requests that the transports refused or redirected.
type TransportCounts struct {
	AuthRefused uint64            // denials, on any transport
	Limited     [NumLimits]uint64 // refusals and disconnections, per limit
	Redirected  uint64            // HTTP requests sent to another node
}

// transportCounters accumulates TransportCounts. The feed cannot supply them, because it drops
// frequent notices.
type transportCounters struct {
	denials, redirects atomic.Uint64
	limits             [NumLimits]atomic.Uint64
}

func (c *transportCounters) countNotice(t feed.Type) {
	if t == feed.Auth {
		c.denials.Add(1)
	}
}

func (c *transportCounters) snapshot() TransportCounts {
	e := TransportCounts{AuthRefused: c.denials.Load(), Redirected: c.redirects.Load()}
	for l := range c.limits {
		e.Limited[l] = c.limits[l].Load()
	}
	return e
}

// NoteRedirect counts an HTTP request that was sent to another node.
func (n *Node) NoteRedirect() { n.transportCounters.redirects.Add(1) }

// SessionsByTransport counts the open sessions by locks.Origin.Transport. Sessions that open or
// close during the call may be missed.
func (n *Node) SessionsByTransport() map[string]int {
	by := map[string]int{}
	n.forEachSession(func(s *Session) { by[s.origin.Transport]++ })
	return by
}
