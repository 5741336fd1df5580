package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"holdfast/internal/base/membership"
)

var (
	servingDesc    = newDesc("serving", "1 while the node grants locks, as /active says, else 0.")
	readyDesc      = newDesc("ready", "1 while /readyz passes, else 0.")
	conditionDescs = newConditionDescs()
)

func newConditionDescs() map[*membership.Condition]*prometheus.Desc {
	descs := map[*membership.Condition]*prometheus.Desc{}
	for _, condition := range membership.Conditions {
		if condition.Metric != "" {
			descs[condition] = newDesc(condition.Metric, condition.Help)
		}
	}
	return descs
}

// emitHealth emits the node's verdicts about itself, so that the alerts agree with the probes and
// the health line.
func (e emitter) emitHealth(c *membership.Cluster) {
	e.gauge(servingDesc, oneIf(c.Passes(c.Observer, membership.Serving)))
	e.gauge(readyDesc, oneIf(c.Passes(c.Observer, membership.Ready)))
	for condition, desc := range conditionDescs {
		e.gauge(desc, oneIf(c.Has(c.Observer, condition)))
	}
}
