package sim

import (
	"encoding/binary"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// raftKeyUsages gives the usage of each key, by index.
var raftKeyUsages = [...]keyUsage{
	{lease: 4 * time.Second, values: true},
	{lease: 3 * time.Second, sharedOneIn: 2},
	{lease: 3 * time.Second, slots: 2, values: true},
	{lease: time.Second, wait: time.Second},
	{lease: 3 * time.Second, flags: locks.Try},
	{lease: 6 * time.Second, flags: locks.Bound | locks.Contended},
	{lease: 3 * time.Second, slots: 4, resize: true, weights: true},
}

// raftClient acquires, extends and releases, and repeats each request at any node
// until it has a response. Partitions do not affect it, so it reaches stale leaders.
type raftClient struct {
	cluster *raftCluster
	id      byte
	conns   [replica.MaxNodes]*raftConn
	target  *process

	busy       bool
	rounds     uint64
	keyIndex   int
	acquireCmd locks.Command
	tokenFloor locks.Token // the highest token granted to any client when this round began
	hold       *clientHold
	awaitedRef uint64 // Ref of the request whose response it awaits
	retries    int    // retries of the current request
}

type raftConn struct {
	client      *raftClient
	proc        *process
	bootID      uint64
	session     *node.Session
	closed      bool
	pending     map[uint64]locks.Token // by Ref: the latest epoch that had responded when the request arrived
	undelivered []locks.Command        // OpUndelivered commands for grants whose responses were lost
}

func (x *raftConn) Push(r *locks.Reply) {
	cl, c := x.client, x.client.cluster
	c.oracle.checkReply(x, r)
	if reply, at := *r, c.now; r.Op != 0 && r.Code != locks.Queued {
		lost := c.rand.IntN(8) == 0 // drop the response: the client retries a request that took effect
		if lost && r.Code == locks.Granted {
			x.undelivered = append(x.undelivered, locks.Command{Op: locks.OpUndelivered, Key: slices.Clone(r.Key), Token: r.Token})
		}
		c.after(time.Millisecond, func() {
			if !x.closed && !lost && reply.Ref == cl.awaitedRef {
				cl.handleReply(&reply, at)
			}
		})
	}
}

func (cl *raftClient) nextRound() {
	c := cl.cluster
	if cl.busy = !c.faultsEnded; !cl.busy {
		return
	}
	cl.rounds++
	cl.keyIndex, cl.hold, cl.tokenFloor = c.rand.IntN(len(raftKeyUsages)), nil, c.oracle.highestToken
	k := raftKeyUsages[cl.keyIndex]
	cl.acquireCmd = locks.Command{Key: []byte(keyName(cl.keyIndex)), Flags: k.flags, Lease: k.lease, Wait: k.wait, Ticket: locks.Ticket{cl.id}}
	binary.BigEndian.PutUint64(cl.acquireCmd.Ticket[8:], cl.rounds)
	k.shapeAcquire(&cl.acquireCmd)
	if k.sharedOneIn > 0 && c.rand.IntN(k.sharedOneIn) == 0 {
		cl.acquireCmd.Flags |= locks.Shared
	}
	cl.beginRequest(locks.OpAcquire)
}

func (cl *raftClient) beginRequest(op locks.Op) {
	cl.retries = -1
	cl.sendAttempt(op)
}

func (cl *raftClient) sendAttempt(op locks.Op) {
	c, p, cmd := cl.cluster, cl.target, cl.acquireCmd
	if op != locks.OpAcquire {
		cmd = locks.Command{Key: cmd.Key, Token: cl.hold.token, Lease: cmd.Lease}
		if cmd.Final = op == locks.OpExtend && cl.hold.released; cmd.Final {
			cmd.Lease = finalLease
		}
	}
	cl.awaitedRef++
	cl.retries++
	cmd.Op, cmd.Ref = op, cl.awaitedRef
	p.runRequest(func() {
		x := cl.conns[p.rank]
		if x == nil || x.closed || x.bootID != p.bootID {
			x = &raftConn{client: cl, proc: p, bootID: p.bootID, pending: map[uint64]locks.Token{}}
			var sink node.Sink = x
			if cl.id%2 == 0 { // the others are told their queue positions, as over WebSocket
				sink = nativeSink{x, &c.silentlyQueued}
			}
			x.session = p.node.Open(locks.Origin{Owner: "client", Transport: "native"}, sink)
			cl.conns[p.rank] = x
		}
		x.pending[cmd.Ref] = c.oracle.latestEpoch
		x.session.Submit([]locks.Command{cmd}, func() {})
	})
	c.after(200*time.Millisecond+2*c.longestRoundTrip()+c.randomDuration(600*time.Millisecond), func() {
		if cl.awaitedRef == cmd.Ref {
			cl.target = pickRandom(c.rand, c.listedNodes()...)
			cl.sendAttempt(op)
		}
	})
}

func (cl *raftClient) handleReply(r *locks.Reply, sentAt time.Duration) {
	c := cl.cluster
	cl.awaitedRef++
	switch r.Code {
	case locks.Moved, locks.Cancelled:
		if to := slices.Index(c.cfg.Names, cl.target.node.Active().Name); to >= 0 {
			cl.target = c.nodes[to]
		} else {
			cl.target = pickRandom(c.rand, c.listedNodes()...)
		}
		c.after(c.randomDuration(60*time.Millisecond), func() { cl.sendAttempt(r.Op) })
	case locks.Granted, locks.Extended:
		if r.Code == locks.Extended && cl.hold.released {
			c.oracle.recordFinal(cl)
			cl.nextRound()
			return
		}
		c.oracle.checkHold(cl, r, sentAt)
		c.after(c.randomDuration(200*time.Millisecond), cl.useLock)
	default:
		// A retried release or final extension may get NotHolder because the first attempt succeeded.
		if r.Code == locks.NotHolder && sentAt < cl.hold.expiresAt && !cl.hold.disconnected && (!cl.hold.released || cl.retries == 0) {
			c.fail("acknowledged grant %d of %s was lost", cl.hold.token, cl.acquireCmd.Key)
		}
		c.after(c.randomDuration(100*time.Millisecond), cl.nextRound)
	}
}

func (cl *raftClient) useLock() {
	switch n := cl.cluster.rand.IntN(20); {
	case n == 0: // abandon the lock, so that its lease expires
		cl.nextRound()
	case n < 5:
		cl.beginRequest(locks.OpExtend)
	case n < 7: // a final extension
		cl.hold.released = true
		cl.beginRequest(locks.OpExtend)
	default:
		cl.hold.released = true
		cl.beginRequest(locks.OpRelease)
	}
}

// disconnect closes a connection, which gives up the client's bound locks.
func (cl *raftClient) disconnect(p *process) {
	if x := cl.conns[p.rank]; x != nil && !x.closed && p.isRunning(x.bootID) {
		x.closed = true
		for _, h := range cl.cluster.oracle.holds {
			h.disconnected = h.disconnected || h.client == cl && raftKeyUsages[h.keyIndex].flags&locks.Bound != 0
		}
		p.runRequest(x.session.Abandon)
		if len(x.undelivered) > 0 {
			p.runRequest(func() { x.session.Submit(x.undelivered, func() {}) })
		}
	}
}
