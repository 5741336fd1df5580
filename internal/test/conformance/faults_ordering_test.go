//go:build faults

package main

import (
	"time"

	"holdfast/client"
	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// extendOrderingFaults are client faults in the handling of delayed extensions.
var extendOrderingFaults = map[string]fault{
	"sends only plain extensions": {
		mustFail:  []string{"9 manual and automatic", "9 an extension by fencing token"},
		onRequest: func(p *proxy, r *wire.Request) bool { r.Options = 0; return true },
	},
	"shortens with at-least": {
		mustFail:  []string{"9 a shortening is plain"},
		onRequest: func(p *proxy, r *wire.Request) bool { r.Options = wire.OptionAtLeast; return true },
	},
	"takes a shortening for harmless": {
		mustFail: []string{"9 a shortening is plain", "9 a shortening whose", "9 a shortening in flight", "9 a shortening limits"},
		onCommand: func(s *faultInjector, c *lines.Command) bool {
			if c.Op == lines.OpExtend && c.LeaseMS < longLease.Milliseconds() {
				c.LeaseMS += shorteningOffsetMS
			}
			return true
		},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if r.LeaseMS > shorteningOffsetMS {
				r.LeaseMS, r.Options = r.LeaseMS-shorteningOffsetMS, 0
			}
			return true
		},
	},
	"schedules its extensions by the requested lease": {
		mustFail: []string{"9 automatic extension keeps"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if string(r.Key) != "jobs" || r.LeaseMS != uint32(longerLease.Milliseconds()) {
				return true
			}
			p.injector.scratch++
			return p.injector.scratch == 1
		},
	},
	"hammers with extensions": {
		mustFail: []string{"9 automatic extension retries"},
		options:  []client.Option{client.WithReleaseRetry(5*time.Second, 2*time.Millisecond)},
	},
	"is slow to retry an extension": {
		mustFail: []string{"9 automatic extension retries"},
		options:  []client.Option{client.WithReleaseRetry(5*time.Second, 450*time.Millisecond)},
	},
}

// shorteningOffsetMS is added to a shortened lease, so that the client treats it as a longer one.
const shorteningOffsetMS = 3_600_000
