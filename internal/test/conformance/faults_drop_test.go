//go:build faults

package main

import (
	"bytes"
	"time"

	"holdfast/client"
	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// dropFaults are client faults in retrying an acquire after its connection drops.
var dropFaults = map[string]fault{
	"has one ticket for all": {
		mustFail: []string{"5 a fresh acquire"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if r.Op == opAcquire {
				r.Ticket = wire.Ticket{1}
			}
			return true
		},
	},
	"forgets the ticket on a retry": {
		mustFail: []string{"5 mid-acquire drop", "5 a connection that the", "5 a grant that breaks", "5 a try whose", "5 a retry asks", "5 the active dies", "8 half-open mid-acquire", "6 a cancel whose connection", "6 a release answered by"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if r.Flags&wire.FlagRetry != 0 {
				r.Flags &^= wire.FlagRetry
				r.Ticket[0]++
			}
			return true
		},
	},
	"repeats without RETRY": {
		mustFail:  []string{"5 mid-acquire drop", "5 a connection that the", "5 a grant that breaks", "5 a try whose", "5 a retry asks", "5 the active dies", "8 half-open mid-acquire", "6 a cancel whose connection", "6 a release answered by"},
		onRequest: func(p *proxy, r *wire.Request) bool { r.Flags &^= wire.FlagRetry; return true },
	},
	"asks for less on a retry": {
		mustFail: []string{"5 a try whose connection", "5 a retry asks for the same"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if r.Flags&wire.FlagRetry != 0 {
				r.Flags, r.Slots = wire.FlagRetry, 0
			}
			return true
		},
	},
	"does not notice that a node has closed": {
		mustFail: []string{"5 a connection that the server closes", "5 a grant that breaks off"}, mayFail: []string{"5 "}, hideEOF: true,
	},
	"takes half a grant for one": {
		mustFail: []string{"5 a grant that breaks off"},
		onRead: func(p *proxy, b []byte) error {
			if len(b) > wire.HeaderBytes && int(b[3])+4 == len(b)+4 && b[4] == 'A' {
				p.clientConn.Write(append(bytes.Clone(b), 0, 0, 0x10, 0))
			}
			return nil
		},
	},
	"waits anew after a drop": {
		mustFail: []string{"5 a retried acquire waits"},
		onRequest: func(p *proxy, r *wire.Request) bool {
			if r.Op == opAcquire && r.WaitMS != 0 {
				r.WaitMS = p.injector.firstAcquires[string(r.Key)].WaitMS
			}
			return true
		},
	},
	"never gives up": {
		mustFail: []string{"5 connections that drop at each try", "5 no node can be reached", "22 an unlimited wait that has never"},
		options:  []client.Option{client.WithPatience()},
		onCommand: func(s *faultInjector, c *lines.Command) bool {
			if c.Key == "jobs" && len(s.addrs) > 1 {
				c.WaitMS = nil
			}
			return true
		},
	},
	"leaves the queue in an outage if its wait has a limit": {
		mustFail: []string{"22 a wait that has reached a queue outlasts a reboot", "22 a wait that has reached a queue outlasts a time"},
		onCommand: func(_ *faultInjector, c *lines.Command) bool {
			if c.WaitMS != nil {
				c.WaitMS = new(int64(0))
			}
			return true
		},
	},
	"fails a try late in an outage": {
		mustFail: []string{"22 a try fails fast while the", "22 a try fails fast while no", "22 a try fails fast while connection"},
		onResponse: func(_ *faultInjector, a *lines.Response) bool {
			if a.Error == lines.ErrNoActive {
				time.Sleep(2 * time.Second)
			}
			return true
		},
	},
	"gives a try no time for a failover": {
		mustFail: []string{"22 a try fails fast while the", "22 a try fails fast while no", "22 a try fails fast while connection", "22 a try outlasts"},
		onCommand: func(s *faultInjector, c *lines.Command) bool {
			if c.WaitMS != nil && *c.WaitMS == 0 {
				time.AfterFunc(1500*time.Millisecond, func() { s.forwardCommand(&lines.Command{ID: -c.ID, Op: lines.OpCancel, Target: c.ID}) })
			}
			return true
		},
	},
	"has no patience": {
		mustFail: []string{"5 patience"},
		onCommand: func(s *faultInjector, c *lines.Command) bool {
			if c.Options != nil {
				c.Options.Patience = false
			}
			return true
		},
	},
}
