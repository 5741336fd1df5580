package quorum

import (
	"slices"

	"holdfast/internal/replica"
)

// SetVersion reports the cluster version that peers must support.
func (e *Engine) SetVersion(v replica.ClusterVersion) { e.mesh.SetVersion(v) }

// AppendHoldouts appends the nodes that keep the cluster version from rising to v: the voters and
// learners that are not known to support it, and the linked nodes that may be admitted next.
func (e *Engine) AppendHoldouts(dst []replica.Holdout, v replica.ClusterVersion) []replica.Holdout {
	admitting := e.table.applied < e.epoch.pipeline.changeIndex // any listed node may be a member by now
	listed := slices.DeleteFunc(e.mesh.AppendHoldouts(dst, v)[len(dst):], func(h replica.Holdout) bool {
		return !h.Linked && !admitting && len(e.members) > 0 && e.members.byName(h.Name).id == 0
	})
	dst = append(dst, listed...)
	for _, m := range e.members {
		if m.name != "" && !slices.Contains(e.nodeCfg.Names, m.name) {
			dst = append(dst, replica.Holdout{Name: m.name})
		}
	}
	return dst
}
