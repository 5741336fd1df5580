package node

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// ClusterVersion describes the cluster version as one node sees it.
type ClusterVersion struct {
	InForce locks.Version
	Latest  locks.Version // the highest that this release supports

	// HeldBackBy lists the nodes that keep InForce below Latest.
	HeldBackBy []Holdout
}

// Holdout is a node that keeps the cluster version from rising.
type Holdout struct {
	Name   string
	Reason string // completes a sentence that starts with Name

	knownOlder bool // false for a node that is only not connected, and may well support the version
}

// awaitsNodes reports whether the version may rise once all nodes are connected, without an upgrade.
func (v ClusterVersion) awaitsNodes() bool {
	return !slices.ContainsFunc(v.HeldBackBy, func(h Holdout) bool { return h.knownOlder })
}

// DescribeHoldouts returns HeldBackBy as text.
func (v ClusterVersion) DescribeHoldouts() string {
	var parts []string
	for _, h := range v.HeldBackBy {
		parts = append(parts, h.Name+" "+h.Reason)
	}
	return strings.Join(parts, "; ")
}

// versionState is the node's bookkeeping for the cluster version, which the table stores.
type versionState struct {
	holdouts      []replica.Holdout                                    // reused buffer
	unsupported   error                                                // set when an event has a version above the node's maximum
	upgradeNeeded [locks.MaxVersion + 1]atomic.Pointer[ClusterVersion] // the holdouts of each version: see Node.UpgradeNeeded
}

// maxClusterVersion returns the highest cluster version that the node accepts.
func (c *Config) maxClusterVersion() locks.Version {
	if c.MaxClusterVersion == nil {
		return locks.MaxVersion
	}
	return min(*c.MaxClusterVersion, locks.MaxVersion)
}

// checkVersionEvent returns an error if ev raises the version above the node's maximum.
func (c *Config) checkVersionEvent(ev *locks.Event) error {
	switch {
	case ev.Kind != locks.EventVersion || ev.Index <= uint64(c.maxClusterVersion()):
		return nil
	case ev.Index > uint64(locks.MaxVersion):
		return fmt.Errorf("the data has cluster version %d, but this release supports only %d: run a newer release", ev.Index, locks.MaxVersion)
	}
	return fmt.Errorf("the data has cluster version %d, but HOLDFAST_MAX_CLUSTER_VERSION is %d: the version cannot be lowered, so remove the setting",
		ev.Index, c.maxClusterVersion())
}

// raiseVersionLocked puts the highest version in force that every member supports. The node must be
// serving. Events reach each peer in order, so the next request may already use the new version.
func (n *Node) raiseVersionLocked(now locks.Time) {
	for v := n.cfg.maxClusterVersion(); v > n.table.Version(); v-- {
		if len(n.holdoutsLocked(v)) > 0 {
			continue
		}
		fx := n.getEffects()
		n.table.RaiseVersion(now, v, fx)
		n.replicateLocked(now, fx)
		n.putEffects(fx)
		if n.cluster != nil {
			n.logLocked(slog.LevelInfo, "cluster: version raised", "event", "cluster version", "cluster_version", int(v))
		}
	}
}

// holdoutsLocked returns the nodes that are not known to support v. The slice is valid until the
// next call.
func (n *Node) holdoutsLocked(v locks.Version) []replica.Holdout {
	n.version.holdouts = n.engine.AppendHoldouts(n.version.holdouts[:0], replica.ClusterVersion(v))
	return n.version.holdouts
}

func (n *Node) clusterVersionLocked() ClusterVersion {
	return n.progressTowardLocked(locks.MaxVersion)
}

// progressTowardLocked describes the cluster version as if latest were the highest.
func (n *Node) progressTowardLocked(latest locks.Version) ClusterVersion {
	cv := ClusterVersion{InForce: n.table.Version(), Latest: latest}
	if cv.InForce >= cv.Latest {
		return cv
	}
	for _, h := range n.holdoutsLocked(cv.Latest) {
		reason := "is not connected"
		if h.WasOlder {
			reason += ", and last ran an older release or had HOLDFAST_MAX_CLUSTER_VERSION set"
		}
		if h.Linked {
			reason = "runs an older release or has HOLDFAST_MAX_CLUSTER_VERSION set"
		}
		if h.Linked && n.peerRankLocked(h.Name) == replica.Nobody {
			reason = fmt.Sprintf("has HOLDFAST_MAX_CLUSTER_VERSION=%d", h.MaxVersion)
		}
		cv.HeldBackBy = append(cv.HeldBackBy, Holdout{Name: h.Name, Reason: reason, knownOlder: h.WasOlder || h.Linked})
	}
	return cv
}

// publishHoldoutsLocked updates the text of UpgradeNeeded. The last text stays once no node holds
// the version back, because refusals may still be on their way to clients.
func (n *Node) publishHoldoutsLocked() {
	for _, v := range [...]locks.Version{locks.VersionHolders, locks.VersionWeights} {
		if cv := n.progressTowardLocked(v); len(cv.HeldBackBy) > 0 {
			n.version.upgradeNeeded[v].Store(new(cv))
		}
	}
}

// UpgradeNeeded returns the message for a request that was refused because it needs version v. The
// refusal is temporary if no node is known to need an upgrade, as after a restart without a journal. It
// may be called with or without the node's mutex.
func (n *Node) UpgradeNeeded(v locks.Version) (message string, temporary bool) {
	subject := "value and resize need"
	if v == locks.VersionWeights {
		subject = "a weight above 1 needs"
	}
	text := fmt.Sprintf("%s cluster version %d", subject, v)
	switch cv := n.version.upgradeNeeded[v].Load(); {
	case cv == nil:
		return text + ", which every node must support", false
	case cv.awaitsNodes():
		return text + ", which takes effect once all nodes are connected: " + cv.DescribeHoldouts(), true
	default:
		return text + ", which every node must support: " + cv.DescribeHoldouts(), false
	}
}
