package node

import (
	"log/slog"
	"slices"
	"strings"

	"holdfast/internal/locks"
	"holdfast/internal/node/feed"
	"holdfast/internal/replica"
)

// This file adds the node's notices to the feed. While nobody watches grants, it costs the lock
// path one counter read per batch and one table lookup per reply.

// recordExpiriesLocked enables event recording if a deadline is due, so that expiries reach the
// feed even on a standalone node, which otherwise records no events.
func (n *Node) recordExpiriesLocked(now locks.Time, fx *locks.Effects) {
	if fx.Recorder == nil && n.table.NextDeadline() <= now {
		fx.Recorder = (*eventRecorder)(n)
	}
}

// feedEventLocked reports an event that this node has decided, once it has committed.
func (n *Node) feedEventLocked(ev *locks.Event) {
	routine := ev.Kind == locks.EventGrant || (ev.Kind == locks.EventEnd && ev.Reason == locks.ByRelease)
	ends := ev.Kind == locks.EventEnd || (ev.Kind == locks.EventTombstone && ev.Reason == locks.BySupersede)
	switch {
	case routine && !n.feed.Watched(), !routine && !ends && ev.Kind != locks.EventList:
	case !n.linearizable:
		n.feedDecidedLocked(ev)
	default:
		clone := *ev
		clone.Key = slices.Clone(ev.Key)
		n.afterCommitLocked(func(committed bool) {
			if committed {
				n.feedDecidedLocked(&clone)
			}
		})
	}
}

func (n *Node) feedDecidedLocked(ev *locks.Event) {
	switch ev.Kind {
	case locks.EventGrant:
		n.feedGrantLocked(n.clock.now(), ev)
	case locks.EventList:
		n.feedListLocked(n.clock.now(), ev, slog.LevelInfo)
	default:
		n.feedEndLocked(n.clock.now(), ev, n.feed.Watched())
	}
}

// feedReplicatedLocked reports an event that another node has decided. It skips the events of a
// snapshot, which describe existing state rather than changes.
func (n *Node) feedReplicatedLocked(now locks.Time, t *locks.Table, ev *locks.Event) {
	if t != n.table || n.engine.Role() != replica.Standby {
		return
	}
	watched := n.feed.Watched()
	switch {
	case ev.Kind == locks.EventEnd:
		n.feedEndLocked(now, ev, watched)
	case ev.Kind == locks.EventGrant && watched:
		n.feedGrantLocked(now, ev)
	case ev.Kind == locks.EventList:
		n.feedListLocked(now, ev, slog.LevelDebug)
	}
}

// feedListLocked reports and logs a client's change of a pool's list.
func (n *Node) feedListLocked(now locks.Time, ev *locks.Event, level slog.Level) {
	if ev.List.Op == 0 {
		return
	}
	var names []string
	var reason string
	for _, r := range ev.List.Resources {
		names, reason = append(names, r.Name), r.Reason
	}
	by := ev.Origin
	notice := feed.Notice{Type: feed.Pool, Action: ev.List.Op.String(), Resource: feed.Clip(strings.Join(names, ", ")), Owner: by.Owner, Who: by.Identity, From: by.Remote, Why: reason}
	if n.feed.Add(n.clock.eventTime(now), notice, ev.Key) {
		n.logLocked(level, "pool changed", "event", "pool", "action", notice.Action, "key", string(ev.Key), "resource", notice.Resource,
			"reason", reason, "owner", by.Owner, "identity", by.Identity, "remote", by.Remote)
	}
}

func (n *Node) feedGrantLocked(now locks.Time, ev *locks.Event) {
	notice := feed.Notice{Type: feed.Grant, Token: ev.Token, Weight: ev.Weight}
	if ev.Origin != nil {
		notice.Owner, notice.Resource = ev.Origin.Owner, ev.Origin.Resource
	}
	n.feed.AddTraffic(n.clock.eventTime(now), notice, ev.Key)
}

// endNotices gives the notice type and log line for each abnormal end of a grant. These are
// reported whether or not the key is watched.
var endNotices = map[locks.Reason]struct {
	notice feed.Type
	level  slog.Level
	msg    string
}{
	locks.ByExpiry:    {feed.Expired, slog.LevelDebug, "lease expired"},
	locks.ByForce:     {feed.Forced, slog.LevelInfo, "an operator ended a grant"},
	locks.BySupersede: {feed.Superseded, slog.LevelWarn, "grant superseded in the merge after a split brain"},
}

func (n *Node) feedEndLocked(now locks.Time, ev *locks.Event, watched bool) {
	if ev.Reason == locks.ByRelease && !watched {
		return
	}
	if spec, ok := endNotices[ev.Reason]; ok {
		n.countGrantEndLocked(ev.Reason)
		kept := n.feed.Add(n.clock.eventTime(now), feed.Notice{Type: spec.notice, Token: ev.Token, Owner: ev.Origin.Owner, Resource: ev.Origin.Resource}, ev.Key)
		if kept || spec.level == slog.LevelDebug { // the feed's rate limit also bounds logging under the mutex
			n.logGrantLocked(spec.level, spec.msg, spec.notice.String(), ev.Key, ev.Token, ev.Origin)
		}
		return
	}
	if !watched {
		return
	}
	notice := feed.Notice{Type: feed.Release, Token: ev.Token}
	if ev.Origin != nil {
		notice.Resource = ev.Origin.Resource
	}
	if ev.Reason != locks.ByRelease {
		notice.Text = ev.Reason.String()
	}
	n.feed.AddTraffic(n.clock.eventTime(now), notice, ev.Key)
}

// feedWaitLocked reports a wait that timed out or was removed.
func (n *Node) feedWaitLocked(key, owner, pattern []byte, id uint64, outcome locks.Reason) {
	switch outcome {
	case locks.ByTimeout:
		n.feed.Add(n.clock.wallTime(n.clock.now()), feed.Notice{Type: feed.Timeout, Owner: string(owner), Resource: string(pattern)}, key)
	case locks.ByRemoval:
		n.feed.Add(n.clock.wallTime(n.clock.now()), feed.Notice{Type: feed.Removed, Owner: string(owner), Resource: string(pattern), WaitID: id}, key)
	}
}

var isLimitCode = [256]bool{
	locks.LimitKeys: true, locks.LimitKeyBytes: true, locks.LimitWaiters: true, locks.LimitKeyWaiters: true,
	locks.LimitHolders: true, locks.LimitPending: true, locks.LimitRequests: true, locks.LimitAllHolders: true, locks.LimitOwnerBytes: true,
	locks.LimitDisk: true,
}

// feedReplyLocked reports a request that was refused for a limit.
func (n *Node) feedReplyLocked(r *locks.Reply) {
	if isLimitCode[r.Code] {
		n.feedLimitLocked(r)
	}
}

func (n *Node) feedLimitLocked(r *locks.Reply) {
	n.feed.Add(n.clock.wallTime(n.clock.now()), feed.Notice{Type: feed.Limit, Text: r.Code.String()}, r.Key)
}

// feedRoleLocked reports a role change.
func (n *Node) feedRoleLocked(a replica.RoleChanged) {
	n.feed.Add(n.roleSince, feed.Notice{Type: feed.Role, Role: roleOf(a.To).String(), Text: a.Why.String()}, nil)
}

// factNoticeTypes maps the engine's facts to notice types. Unlisted facts are feed.Cluster.
var factNoticeTypes = map[replica.Fact]feed.Type{
	replica.FactPeerUp: feed.Peer, replica.FactPeerDown: feed.Peer, replica.FactRefused: feed.Peer, replica.FactRetiredSecret: feed.Peer,
	replica.FactSwitchover: feed.Switchover, replica.FactSwitchoverFailed: feed.Switchover, replica.FactPrepareAborted: feed.Switchover,
	replica.FactFailback: feed.Switchover, replica.FactSplitBrain: feed.SplitBrain, replica.FactOtherActive: feed.SplitBrain,
	replica.FactOffer: feed.Merge, replica.FactOfferMerged: feed.Merge, replica.FactOfferFailed: feed.Merge,
}

// feedFactLocked reports a cluster event from the engine.
func (n *Node) feedFactLocked(a replica.Note) {
	notice := feed.Notice{Type: factNoticeTypes[a.Fact], Text: describeFact(a.Fact)}
	if notice.Type == 0 {
		notice.Type = feed.Cluster
	}
	if a.Peer != replica.Nobody {
		notice.Node = n.nodeNameLocked(a.Peer)
	}
	if a.Text != "" {
		notice.Text += ": " + a.Text
	}
	n.feed.Add(n.clock.wallTime(n.clock.now()), notice, nil)
}

// Feed returns the node's feed.
func (n *Node) Feed() *feed.Feed { return &n.feed }

// Note adds a transport's notice, such as an operator's action, to the feed. Denials go through
// Deny. It may be called by any goroutine, even under Node.mu.
func (n *Node) Note(notice feed.Notice) {
	notice.Text = feed.Clip(notice.Text)
	n.transportCounters.countNotice(notice.Type)
	n.feed.Add(n.clock.wallTime(n.clock.now()), notice, nil)
}
