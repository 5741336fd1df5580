package main

import (
	"holdfast/internal/test/conformance/lines"
	"holdfast/wire"
)

// byTokenRules check the calls for a lock that another process may hold.
var byTokenRules = []scenario{
	{9, "an extension by fencing token never shortens a lease", "whether or not the client holds the lock", func(b *testbed) {
		b.connectClient(defaultOptions, b.startNodes(1)...)
		b.needAnnounced(lines.OpExtendToken)
		_, own, _ := b.acquireAndGrant("jobs", longLease)
		for _, token := range []uint64{own + 8, own} {
			id := b.sendCommand(&lines.Command{Op: lines.OpExtendToken, Key: "jobs", Token: token, LeaseMS: 1000})
			r := b.expectRequest("an extension", promptTimeout, matchOpKey(wire.OpExtend, "jobs"))
			b.check(r.Token == token && r.Options&wire.OptionAtLeast != 0, "an extension of that token with AT_LEAST", "%v", r)
			r.reply(wire.Reply{Status: wire.StatusExtended, LeaseMS: uint32(longLease.Milliseconds()) / 2})
			b.expectOK(id)
		}
	}},
}
