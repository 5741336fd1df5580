package sim

import (
	"encoding/binary"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// raftKeys are the uses of the keys, by number.
var raftKeys = [...]kind{
	{lease: 4 * time.Second},
	{lease: 3 * time.Second, shared: 2},
	{lease: 3 * time.Second, slots: 2},
	{lease: time.Second, wait: time.Second},
	{lease: 3 * time.Second, flags: locks.Try},
	{lease: 6 * time.Second, flags: locks.Bound | locks.Contended},
}

// raftClient acquires, extends and releases, and repeats each request at any node
// until it has a response. Partitions do not affect it, so it reaches stale leaders.
type raftClient struct {
	c     *raftCluster
	id    byte
	conns [replica.MaxNodes]*raftConn
	at    *process

	busy    bool
	rounds  uint64
	key     int
	acquire locks.Command
	floor   locks.Token // the highest token that anyone had been given when this round began
	hold    *hold
	ref     uint64 // of the request whose response counts
	repeats int    // of that request
}

type raftConn struct {
	client  *raftClient
	p       *process
	boot    uint64
	session *node.Session
	gone    bool
	pending map[uint64]locks.Token // by request: the latest epoch that had responded when it arrived
	unsent  []locks.Command        // reports of the grants that did not reach the client
}

func (x *raftConn) Flush() {}

func (x *raftConn) Push(r *locks.Reply) {
	cl, c := x.client, x.client.c
	c.oracle.replied(x, r)
	if reply, at := *r, c.now; r.Op != 0 && r.Code != locks.Queued {
		lost := c.rand.IntN(8) == 0 // the client repeats a request that has taken effect
		if lost && r.Code == locks.Granted {
			x.unsent = append(x.unsent, locks.Command{Op: locks.OpUndelivered, Key: slices.Clone(r.Key), Token: r.Token})
		}
		c.after(time.Millisecond, func() {
			if !x.gone && !lost && reply.Ref == cl.ref {
				cl.heard(&reply, at)
			}
		})
	}
}

func (cl *raftClient) nextRound() {
	c := cl.c
	if cl.busy = !c.quiet; !cl.busy {
		return
	}
	cl.rounds++
	cl.key, cl.hold, cl.floor = c.rand.IntN(len(raftKeys)), nil, c.oracle.highest
	k := raftKeys[cl.key]
	cl.acquire = locks.Command{Key: []byte(keyName(cl.key)), Flags: k.flags, Slots: k.slots, Lease: k.lease, Wait: k.wait, Ticket: locks.Ticket{cl.id}}
	binary.BigEndian.PutUint64(cl.acquire.Ticket[8:], cl.rounds)
	if k.shared > 0 && c.rand.IntN(k.shared) == 0 {
		cl.acquire.Flags |= locks.Shared
	}
	cl.begin(locks.OpAcquire)
}

func (cl *raftClient) begin(op locks.Op) {
	cl.repeats = -1
	cl.send(op)
}

func (cl *raftClient) send(op locks.Op) {
	c, p, cmd := cl.c, cl.at, cl.acquire
	if op != locks.OpAcquire {
		cmd = locks.Command{Key: cmd.Key, Token: cl.hold.token, Lease: cmd.Lease}
	}
	cl.ref++
	cl.repeats++
	cmd.Op, cmd.Ref = op, cl.ref
	p.ask(func() {
		x := cl.conns[p.rank]
		if x == nil || x.gone || x.boot != p.boot {
			x = &raftConn{client: cl, p: p, boot: p.boot, pending: map[uint64]locks.Token{}}
			x.session = p.n.Open(locks.Origin{Owner: "client", Transport: "native"}, x)
			cl.conns[p.rank] = x
		}
		x.pending[cmd.Ref] = c.oracle.epoch
		x.session.Submit([]locks.Command{cmd}, func() {})
	})
	c.after(200*time.Millisecond+c.upTo(600*time.Millisecond), func() {
		if cl.ref == cmd.Ref {
			cl.at = pick(c.rand, c.listed()...)
			cl.send(op)
		}
	})
}

func (cl *raftClient) heard(r *locks.Reply, sentAt time.Duration) {
	c := cl.c
	cl.ref++
	switch r.Code {
	case locks.Moved, locks.Cancelled:
		if to := slices.Index(c.cfg.Names, cl.at.n.Active().Name); to >= 0 {
			cl.at = c.nodes[to]
		} else {
			cl.at = pick(c.rand, c.listed()...)
		}
		c.after(c.upTo(60*time.Millisecond), func() { cl.send(r.Op) })
	case locks.Granted, locks.Extended:
		c.oracle.held(cl, r, sentAt)
		c.after(c.upTo(200*time.Millisecond), cl.work)
	default:
		// A repeated release may find that the first one was done.
		if r.Code == locks.NotHolder && sentAt < cl.hold.until && !cl.hold.unbound && (r.Op == locks.OpExtend || cl.repeats == 0) {
			c.fail("acknowledged grant %d of %s was lost", cl.hold.token, cl.acquire.Key)
		}
		c.after(c.upTo(100*time.Millisecond), cl.nextRound)
	}
}

func (cl *raftClient) work() {
	switch n := cl.c.rand.IntN(20); {
	case n == 0: // it keeps the lock to the end of the lease without another word
		cl.nextRound()
	case n < 5:
		cl.begin(locks.OpExtend)
	default:
		cl.hold.released = true
		cl.begin(locks.OpRelease)
	}
}

// disconnect closes a connection, which gives up the client's bound locks.
func (cl *raftClient) disconnect(p *process) {
	if x := cl.conns[p.rank]; x != nil && !x.gone && p.running(x.boot) {
		x.gone = true
		for _, h := range cl.c.oracle.holds {
			h.unbound = h.unbound || h.client == cl && raftKeys[h.key].flags&locks.Bound != 0
		}
		p.ask(x.session.Abandon)
		if len(x.unsent) > 0 {
			p.ask(func() { x.session.Submit(x.unsent, func() {}) })
		}
	}
}
