// Package owners tells whether a node knows an owner label, and suggests similar labels if not.
package owners

import (
	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

const (
	maxLabels       = 10_000 // distinct labels compared for each of the table, the history and the connections
	maxViewedClaims = 10_000 // holders and waiters read from keys that have several
)

// Lookup reports whether name has a hold, a wait, a history record or a connection that caller may
// see. If not, it returns the most similar labels among those that caller may see. known is exact;
// the suggestions may be incomplete on a large node.
func Lookup(n *node.Node, name string, caller *auth.Caller) (known bool, similar []string) {
	connected, past := labelSet{}, labelSet{}
	if caller.HasAll(auth.Read) { // a connection belongs to no key prefix
		for _, c := range n.Clients() {
			if c.Origin.Owner == name {
				return true, nil
			}
			connected.add(c.Origin.Owner)
		}
	}
	if o := n.Owner(name, caller); o.HoldsTotal+o.WaitsTotal > 0 {
		return true, nil
	}
	for key, owner := range n.History().Owners() {
		if !caller.May(auth.Read, key) {
			continue
		}
		if string(owner) == name {
			return true, nil
		}
		if len(past) < maxLabels && !past[string(owner)] { // allocates only for a new label
			past.add(string(owner))
		}
	}
	return false, mostSimilar(name, tableLabels(n, caller), past, connected)
}

// labelSet holds at most maxLabels owner labels.
type labelSet map[string]bool

func (s labelSet) add(label string) {
	if label != "" && len(s) < maxLabels {
		s[label] = true
	}
}

// tableLabels returns labels of the holders and waiters of the keys that caller may read.
func tableLabels(n *node.Node, caller *auth.Caller) labelSet {
	labels, viewed := labelSet{}, 0
	var crowded []string // a row names only one holder of these keys
	n.Rows().Each(false, func(k *locks.KeySummary) {
		if len(labels) == maxLabels || !caller.May(auth.Read, k.Key) {
			return
		}
		labels.add(k.Row().Owner)
		if (k.Holders > 1 || k.Waiters > 0) && viewed < maxViewedClaims {
			crowded, viewed = append(crowded, string(k.Key)), viewed+int(k.Holders+k.Waiters)
		}
	})
	for _, key := range crowded {
		v, _, _ := n.View([]byte(key), maxViewedClaims, maxViewedClaims)
		for i := range v.Holders {
			labels.add(v.Holders[i].Origin.Owner)
		}
		for i := range v.Waiters {
			labels.add(v.Waiters[i].Origin.Owner)
		}
	}
	return labels
}
