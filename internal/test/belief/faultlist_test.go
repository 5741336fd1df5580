package belief

import (
	"path/filepath"
	"testing"

	"holdfast/internal/test/faulty"
)

// seededFaults each break one rule that keeps clients from relying on a lock that has ended, or that
// matters only where two features meet.
var seededFaults = []struct{ name, file, old, changed string }{
	{"an at-least extension shortens", "internal/locks/commands.go", "return !c.AtLeast && ", "return "},
	{"an unanswered plain extension is forgotten", "client/internal/hold/lease.go", "length := min(x.safeLength, granted)", "length := granted"},
	{"a plain extension does not cap Until", "client/internal/hold/lease.go", "x.Plain && until < l.until", "false"},
	{"a bound grant forgets its earlier connections", "internal/locks/sessions.go", "if t.moveToFallback(id, fx) {", "if false {"},
	{"a bound lock outlasts the grace", "client/internal/hold/binding.go", "/ 5 * 4", "* 2"},
	{"an inherited bound grant ends once the old leader should have stepped down", "internal/locks/bound.go", "t.epochToConfirm(id) != 0 {\n\t\treturn Never",
		"t.epochToConfirm(id) != 0 {\n\t\tstart = max(start, t.epoch.startedAt+2e9)"},
	{"a holder does not confirm the epoch", "client/reattach.go", "if epoch == 0 ||", "if true ||"},
	{"a late bound grant is believed", "client/acquire.go", "return a.spec.flags&wire.FlagBound != 0 &&", "return false &&"},
	{"a caller's ticket is released in the background", "client/cleanup.go", "OthersMayHold: sp.othersMayHold()", "OthersMayHold: false"},
	{"a conditional release is unconditional", "internal/locks/commands.go", "case c.Conditional &&", "case false &&"},
	{"released locks are taken again", "internal/native/welcome.go", "if st.Lossless {", "if false {"},
	{"an abandoned grant is kept", "client/cleanup.go", "d.c.declineGrant(d.key, res, d.state.OthersMayHold)", ""},

	{"a node resumes without telling its clients", "internal/node/actions.go", "if resumed {", "if resumed && false {"},
	{"a late acquire is granted", "internal/locks/attempts.go", "case c.Attempt == 0 || c.Attempt > highest:", "case true:"},
	{"a relay is as good as a direct connection", "client/pool.go", "case c.isOneNodeLocked(e):", "case false:"},
	{"a repeat counts toward the rate limit", "internal/node/authorize.go", "case r != nil && !n.table.IsRepeat(now, c) && ", "case r != nil && "},
	{"a restarted node counts as foreign", "client/nodes.go", "return sameCluster || bytes", "return sameCluster && false || bytes"},
	{"a relay limits responses to 32 KiB", "internal/web/ws/relay.go", "conn.SetReadLimit(maxResponseBytes)", ""},

	{"the weights held count as one each", "internal/locks/semaphore.go", " + int(t.extraHeld[eid])", ""},
	{"a heavy grant takes the numbers after its lowest", "internal/locks/slots.go", "n = set.nextFree(n + 1)", "n++"},
	{"the client sends no weight", "client/acquire.go", "Weight: a.spec.weight", "Weight: min(a.spec.weight, 1)"},

	// These show only in the requests that are in flight when a node has a fault.
	{"a lost release is not repaired", "client/endpoint.go", "e.c.startReplay(n)", ""},
	{"a cancel is not repeated after a failover", "client/cancel.go", "if a.needsCleanup {", "if false {"},
	{"a cleanup ends with an undecided acquire", "client/internal/hold/cleanup.go", "case outcome == Undecided:", "case false:"},
	{"a merge restores a cancelled grant", "internal/locks/acquire.go", "t.recordAbandoned(c)", ""},
	{"a merge overlooks a release on the other side", "internal/locks/commands.go", "t.recordDenied(now, c)", ""},
	{"a repeated acquire loses its queue position", "internal/locks/acquire.go", "if !t.expireIfDue(now, id, fx) {",
		"if t.claims.at(id).state == waiting && !t.isConnected(t.claims.at(id).session) { t.removeWaiter(now, id, ByCancel, fx) } else if !t.expireIfDue(now, id, fx) {"},
	{"events that have lingered are left out of their batch", "internal/quorum/propose.go", "\te.addChunks(&b)\n", "if !ep.batchAwaited { b.events = nil }\ne.addChunks(&b)\n"},
	{"a limit applies too early", "internal/locks/acquire.go", "t.entries.count >= t.cfg.MaxKeys", "2*t.entries.count >= t.cfg.MaxKeys"},

	// A merge goes by what clients were told.
	{"a merge prefers an unclaimed grant", "internal/locks/merge_key.go", "slices.SortStableFunc(m.candidates, deliveredFirst)", ""},
	{"a merge applies a withdrawal", "internal/locks/tombstones.go", " && e.Flags&Unclaimed == 0", ""},
	{"a merge ends a later grant of a ticket", "internal/locks/outcomeset.go", "t.isGrantOlder(c, o.grantsBefore)", "found"},
	{"a merge forgets a release by ticket", "internal/web/api_release.go", ", ThenRelease: true", ""},
	{"a merge forgets a cancel by ticket", "internal/locks/commands.go", "t.recordCancelTicket(now, c)", ""},
	{"a merge forgets a final extension", "internal/locks/outcomes.go", "case c.Final && c.mayShorten():", "case false:"},
	{"a merge forgets the releases of an idle node", "internal/replica/merge.go", "isAncestor && !t.offer.Active", "isAncestor"},

	// The Redis proxy keeps the order of commands,
	{"a Redis command does not wait for its turn", "cmd/holdfast/internal/redisproxy/order.go", "!t.tryStart()", "false"},
	{"a Redis extension ignores a request in doubt", "cmd/holdfast/internal/redisproxy/commit.go", "!t.promises.mayPromise(", "false && !t.promises.mayPromise("},
	{"Redis pollers read their keys only in their turn", "cmd/holdfast/internal/redisproxy/request.go", "len(r.turn.queues) > 1", "false"},
	{"a late Redis command changes the next holder's grant", "cmd/holdfast/internal/redisproxy/age.go", "lateBy <= 0 ||", "true ||"},
	{"a late Redis command changes the grant of an earlier acquire", "cmd/holdfast/internal/redisproxy/age.go", "if t.mayMeanExpiredGrant(", "if false && t.mayMeanExpiredGrant("},
	// cleans up after a client that leaves,
	{"an unreported Redis grant is kept", "cmd/holdfast/internal/redisproxy/replies.go", "r.hasFailed() || !written", "r.hasFailed()"},
	{"a grant is declined on one connection only", "client/decline.go", "c.connsToActive()", "c.connsToActive(); conns = conns[:min(len(conns), 1)]"},
	{"an unreported Redis grant is released unconditionally", "cmd/holdfast/internal/redisproxy/replies.go", "client.Decline(", "client.Release("},
	// and gives true replies.
	{"an expired Redis lease is reported", "cmd/holdfast/internal/redisproxy/replies.go", "r.reply = errExpiredInFlight", ""},
	{"an outage looks like a Redis key that is taken", "cmd/holdfast/internal/redisproxy/cluster.go", "return token, err", "if errors.Is(err, client.ErrNoActive) || ctx.Err() != nil { err = nil }; return token, err"},
	{"an outage is a Redis ERR", "cmd/holdfast/internal/redisproxy/resp/errors.go", `"UNAVAILABLE"`, `"ERR"`},
}

// TestFaults takes minutes, so this test reports sooner that a fault no longer applies to the code.
func TestEveryFaultApplies(t *testing.T) {
	for _, f := range seededFaults {
		faulty.Overlay(t, filepath.Join("../../..", f.file), f.old, f.changed)
	}
}
