//go:build faults

package conformance

import (
	"slices"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// weightRefusalRules are the rules that have a node without FeatureWeights.
var weightRefusalRules = []string{"17 weight: an acquire fails", "17 weight: a repeat fails"}

var claimWeightsFeature = alterWelcome(func(w *wire.Reply) { w.Features |= wire.FeatureWeights })

// weightFaults are client faults in acquiring several slots.
var weightFaults = map[string]fault{
	"omits the weight from a repeat": {
		mustFail: []string{"17 weight: sent again after a dropped", "17 weight: sent again after M"},
		onRequest: func(_ *proxy, r *wire.Request) bool {
			if r.Op == opAcquire && r.Flags&wire.FlagRetry != 0 {
				r.Flags &^= wire.FlagWeight
			}
			return true
		},
	},
	"reads only the lowest slot number": {
		mustFail: []string{"17 weight: all slot numbers", "17 weight: the slot numbers behind"},
		onReply:  func(_ *proxy, r *wire.Reply) bool { r.MoreSlots = nil; return true },
	},
	"reports the number of holders as the slots in use": {
		mustFail: []string{"17 weight: the holders'"},
		onReply:  func(_ *proxy, r *wire.Reply) bool { r.Used = 0; return true },
	},
	"reports every holder with weight 1": {
		mustFail: []string{"17 weight: the holders'"},
		onResponse: func(_ *faultInjector, a *lines.Response) bool {
			for i := range a.Holders {
				a.Holders[i].Weight = 1
			}
			return true
		},
	},
	"sends a weight to a node without the feature": {
		mustFail: weightRefusalRules,
		onReply:  claimWeightsFeature,
	},
	"falls back to weight 1 at a node without the feature": {
		mustFail: weightRefusalRules,
		onReply: func(p *proxy, r *wire.Reply) bool {
			if r.Status == wire.StatusWelcome {
				p.injector.flags[p.addr] = r.Features&wire.FeatureWeights == 0
			}
			return claimWeightsFeature(p, r)
		},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if p.injector.flags[p.addr] {
				r.Flags &^= wire.FlagWeight
			}
			return true
		},
	},
	"has a driver that knows no weights": {
		mustHold: []int{16},
		mustSkip: append([]string{
			"17 weight: sent again after a dropped", "17 weight: sent again after M", "17 weight: all slot numbers",
			"17 weight: the slot numbers behind", "17 weight: the holders'",
		}, weightRefusalRules...),
		onResponse: func(_ *faultInjector, a *lines.Response) bool {
			a.Ops = slices.DeleteFunc(a.Ops, func(op string) bool { return op == lines.CapabilityWeight })
			a.SlotNumbers, a.SlotsUsed = nil, 0
			for i := range a.Holders {
				a.Holders[i].Weight, a.Holders[i].SlotNumbers = 0, nil
			}
			return true
		},
	},
}
