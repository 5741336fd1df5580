package sim

import (
	"slices"
	"time"

	"holdfast/internal/locks"
)

// oracle checks Raft mode using only the replies to clients. It does not know which faults were
// injected, so it cannot excuse a violation.
type oracle struct {
	cluster        *raftCluster
	holds          []*clientHold
	releasedTokens []locks.Token
	finalTokens    []locks.Token // grants with an acknowledged final extension
	ticketByToken  map[locks.Token]locks.Ticket
	highestToken   locks.Token // highest token granted to any client
	latestEpoch    locks.Token // latest epoch in which a node has responded
}

// clientHold is a lock that a client may rely on.
type clientHold struct {
	client       *raftClient
	keyIndex     int
	token        locks.Token
	permit       permit
	shared       bool
	expiresAt    time.Duration
	released     bool // the release or a final extension was sent
	disconnected bool // the client closed the connection that the lock was bound to
}

func (h *clientHold) isValid(now time.Duration) bool {
	return now < h.expiresAt && !h.released && !h.disconnected
}

// checkReply checks a reply as it leaves a node.
func (o *oracle) checkReply(x *raftConn, r *locks.Reply) {
	if r.Op == 0 {
		return
	}
	latest, pending := x.pending[r.Ref]
	if !pending {
		o.cluster.fail("n%d responded twice: %v", x.proc.rank, r.Code)
	}
	if r.Code != locks.Queued {
		delete(x.pending, r.Ref)
	}
	if r.Code == locks.Released {
		o.releasedTokens = append(o.releasedTokens, r.Token)
	}
	if r.Code == locks.Granted {
		o.cluster.checker.checkSlots(x.proc, r.Token, r.Slot.Numbers(r.MoreSlots))
	}
	if r.Code == locks.Moved {
		return
	}
	_, epoch := x.proc.node.RoleAndEpoch()
	if epoch < latest {
		o.cluster.fail("stale response: n%d responded %v in epoch %d to a request made in epoch %d", x.proc.rank, r.Code, epoch, latest)
	}
	o.latestEpoch = max(o.latestEpoch, epoch)
}

// checkHold checks a grant or an extension that a client has received.
func (o *oracle) checkHold(cl *raftClient, r *locks.Reply, sentAt time.Duration) {
	c := o.cluster
	if r.Code == locks.Granted {
		if c.checker.verbose {
			c.log("client %d holds %s with token %d for %v", cl.id, cl.acquireCmd.Key, r.Token, r.Lease)
		}
		if _, used := o.ticketByToken[r.Token]; used || r.Token <= cl.tokenFloor {
			c.fail("token %d was granted twice, or is not above token %d, which was granted before this acquire began", r.Token, cl.tokenFloor)
		}
		o.ticketByToken[r.Token], o.highestToken = r.Ticket, max(o.highestToken, r.Token)
		cl.hold = &clientHold{client: cl, keyIndex: cl.keyIndex, token: r.Token, shared: cl.acquireCmd.Flags&locks.Shared != 0,
			permit: newPermit(r.Token, &cl.acquireCmd, r.Slot, r.MoreSlots)}
	}
	current := cl.hold
	current.expiresAt = sentAt + r.Lease.Truncate(time.Millisecond) - time.Millisecond // clients count whole milliseconds, from before the response
	o.holds = slices.DeleteFunc(o.holds, func(h *clientHold) bool { return h == current || !h.isValid(c.now) && h != h.client.hold })
	others := 0
	for _, h := range o.holds {
		if h.keyIndex == current.keyIndex && h.isValid(c.now) && current.isValid(c.now) && !(h.shared && current.shared) {
			if others++; others >= int(max(raftKeyUsages[h.keyIndex].slots, 1)) {
				c.fail("overlapping holders of %s: tokens %d and %d", cl.acquireCmd.Key, h.token, current.token)
			}
		}
	}
	o.holds = append(o.holds, current)
	if raftKeyUsages[current.keyIndex].slots > 0 {
		var permits []permit
		for _, h := range o.holds {
			if h.keyIndex == current.keyIndex && h.isValid(c.now) {
				permits = append(permits, h.permit)
			}
		}
		c.checker.checkPermits(keyName(current.keyIndex), permits)
	}
}

// recordFinal records an acknowledged final extension if a value proves that the cluster version
// supports it.
func (o *oracle) recordFinal(cl *raftClient) {
	if len(cl.acquireCmd.Value) > 0 {
		o.finalTokens = append(o.finalTokens, cl.hold.token)
	}
}

// checkRead reads a key on a node. If the node confirms the read, it must show every lock held at
// that time, with at least the lease that its holder relies on.
func (o *oracle) checkRead(p *process, key int) {
	view, epoch, _ := p.node.View([]byte(keyName(key)), 100, 0)
	missing := slices.ContainsFunc(o.holds, func(h *clientHold) bool {
		return h.keyIndex == key && h.isValid(o.cluster.now) && !slices.ContainsFunc(view.Holders, func(v locks.HolderView) bool {
			return v.Token == h.token && o.cluster.now+v.Lease >= h.expiresAt
		})
	})
	stale := epoch < o.latestEpoch
	p.node.BeginConfirm(epoch, func(committed bool) {
		if committed && (missing || stale) {
			o.cluster.fail("n%d confirmed a read of %s that is stale (%v) or lacks an acknowledged grant or part of its lease (%v)", p.rank, view.Key, stale, missing)
		}
	})
}
