//go:build faults

package conformance

import (
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// orderingFaults are about extensions that may be delayed.
var orderingFaults = map[string]fault{
	"sends only plain extensions": {
		breaks:  []string{"9 manual and automatic"},
		request: func(p *proxy, r *wire.Request) bool { r.Options = 0; return true },
	},
	"shortens with at-least": {
		breaks:  []string{"9 a shortening is plain"},
		request: func(p *proxy, r *wire.Request) bool { r.Options = wire.OptionAtLeast; return true },
	},
	"takes a shortening for harmless": {
		breaks: []string{"9 a shortening is plain", "9 a shortening whose", "9 a shortening in flight", "9 a shortening limits"},
		command: func(s *saboteur, c *lines.Command) bool {
			if c.Op == lines.OpExtend && c.LeaseMS < longLease.Milliseconds() {
				c.LeaseMS += disguiseMS
			}
			return true
		},
		request: func(p *proxy, r *wire.Request) bool {
			if r.LeaseMS > disguiseMS {
				r.LeaseMS, r.Options = r.LeaseMS-disguiseMS, 0
			}
			return true
		},
	},
	"expects at-least of an older node": {
		breaks: []string{"9 any unanswered extension"},
		reply:  misreadsWelcome(func(w *wire.Reply) { w.Features |= wire.FeatureOptions }),
	},
	"schedules its extensions by the requested lease": {
		breaks: []string{"9 automatic extension keeps"},
		request: func(p *proxy, r *wire.Request) bool {
			if string(r.Key) != "jobs" || r.LeaseMS != uint32(longerLease.Milliseconds()) {
				return true
			}
			p.s.count++
			return p.s.count == 1
		},
	},
	"hammers with extensions": {
		breaks:  []string{"9 automatic extension retries"},
		options: []client.Option{client.WithReleaseRetry(5*time.Second, 2*time.Millisecond)},
	},
	"is slow to retry an extension": {
		breaks:  []string{"9 automatic extension retries"},
		options: []client.Option{client.WithReleaseRetry(5*time.Second, 450*time.Millisecond)},
	},
}

// disguiseMS is added to a shortening, so that the client takes it for a longer lease.
const disguiseMS = 3_600_000
