package sim

import (
	"encoding/binary"
	"fmt"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// keyUsage is how clients acquire one key. All claims on a key must use compatible options.
type keyUsage struct {
	sharedOneIn int // one in this many acquires is shared; 0 = none
	slots       uint16
	resize      bool // each acquire has a limit of its own, up to slots
	weights     bool // each acquire takes up to three slots
	values      bool // half of the acquires have a value
	flags       locks.Flags
	lease       time.Duration
	wait        time.Duration
}

// longLease outlasts every hold. It ends only grants that their client never learned of, as on one
// side of a partition.
const longLease = 40 * time.Second

// finalLease is the lease of a final extension.
const finalLease = 300 * time.Millisecond

// boundWindow is how long a client counts on a bound lock without a response: 4/5 of the default
// reattach grace, as in the official clients.
const boundWindow = 4 * time.Second

// keyUsages gives the usage of each key, by index.
var keyUsages = [...]keyUsage{
	{lease: longLease},
	{lease: longLease, values: true},
	{lease: longLease, sharedOneIn: 2},
	{lease: longLease, slots: 2, values: true},
	{lease: 3 * time.Second, wait: 2 * time.Second},
	{lease: longLease, flags: locks.Bound | locks.Contended},
	{lease: longLease, slots: 4, resize: true, weights: true},
}

func keyName(i int) string { return fmt.Sprintf("k%d", i) }

// client repeatedly acquires and releases keys. It retries each request, with the same ticket and
// on any node, until it gets a reply.
type client struct {
	sim        *simulation
	name       string
	round      uint64
	targetRank int
	conns      map[*process]*clientConn

	keyIndex        int
	ticket          locks.Ticket
	flags           locks.Flags
	token           locks.Token
	asked           locks.Command // its latest acquire
	permit          permit        // of its grant
	leaving         bool          // it ends the round with a final extension
	confirmedAt     time.Duration // when the grant or its last extension was answered
	acquireAttempts int
	replyCount      int
	busy            bool   // in a round: the key is not released yet
	awaitedRef      uint64 // Ref of the request whose reply it awaits; 0 = none
}

// clientConn is a client's connection to one process.
type clientConn struct {
	client *client
	proc   *process
	bootID uint64
	sess   *node.Session
	closed bool
}

// Push implements node.Sink. It checks the reply and schedules its delivery to the client.
func (x *clientConn) Push(r *locks.Reply) {
	s, reply := x.client.sim, *r
	if s.checker.repliesNeedCopy && r.Code != locks.Moved {
		s.checker.markSingleCopy(x.proc)
	}
	if r.Code == locks.Queued {
		s.checker.recordAckedWaiter(x.proc, r.Ticket)
	}
	if r.Op == 0 || r.Code == locks.Queued {
		return
	}
	reply.Key = append([]byte(nil), r.Key...)
	s.checker.checkReply(x.proc, &reply)
	s.world.after(time.Millisecond, func() {
		if x.closed || !x.proc.isRunning(x.bootID) {
			return
		}
		switch c := x.client; {
		case c.awaitedRef == reply.Ref:
			c.handleReply(&reply)
		case reply.Code == locks.Granted && reply.Ticket == c.ticket && c.token == 0: // reply to an earlier attempt, but still wanted
			c.handleReply(&reply)
		case reply.Code == locks.Granted && reply.Token != c.token:
			c.releaseLateGrant(x, &reply)
		}
	})
}

// connect returns the client's connection to a process, opening one if needed.
func (c *client) connect(p *process) *clientConn {
	if x := c.conns[p]; x != nil && p.isRunning(x.bootID) && !x.closed {
		return x
	}
	x := &clientConn{client: c, proc: p, bootID: p.bootID}
	x.sess = p.node.Open(locks.Origin{Owner: c.name, Remote: "10.0.0.1:1", Transport: "native"}, x)
	c.conns[p] = x
	return x
}

// disconnect closes the client's connection to p.
func (c *client) disconnect(p *process) {
	if x := c.conns[p]; x != nil && !x.closed && p.isRunning(x.bootID) && !p.paused {
		x.closed = true
		x.sess.Abandon()
		p.finishStep()
	}
}

func (c *client) scheduleNextRound() {
	c.busy = false
	c.sim.world.after(time.Duration(c.sim.rand.IntN(100))*time.Millisecond, func() {
		if c.sim.faultsEnded {
			return
		}
		c.busy = true
		c.round++
		c.keyIndex = c.sim.rand.IntN(len(keyUsages))
		c.token, c.acquireAttempts, c.leaving, c.flags = 0, 0, false, keyUsages[c.keyIndex].flags
		if n := keyUsages[c.keyIndex].sharedOneIn; n > 0 && c.sim.rand.IntN(n) == 0 {
			c.flags |= locks.Shared
		}
		copy(c.ticket[:], c.name)
		binary.BigEndian.PutUint64(c.ticket[8:], c.round)
		c.sendRequest(locks.OpAcquire)
	})
}

// sendRequest sends a request, and retries it on a random node if no reply arrives.
func (c *client) sendRequest(op locks.Op) {
	if op == locks.OpExtend && !c.leaving && c.flags&locks.Bound != 0 && c.sim.world.now-c.confirmedAt >= boundWindow {
		c.sim.checker.removeHolder(c)
		op = locks.OpRelease
	}
	c.sim.lastRef++
	id := c.sim.lastRef
	c.awaitedRef = id
	p := c.sim.world.nodes[c.targetRank%len(c.sim.world.nodes)]
	boot := p.bootID
	k := keyUsages[c.keyIndex]
	cmd := locks.Command{Op: op, Ref: id, Key: []byte(keyName(c.keyIndex)), Token: c.token}
	switch op {
	case locks.OpAcquire:
		cmd.Ticket, cmd.Flags, cmd.Lease, cmd.Wait = c.ticket, c.flags, k.lease, k.wait
		k.shapeAcquire(&cmd)
		c.asked = cmd
		if c.acquireAttempts++; c.acquireAttempts > 1 {
			cmd.Flags |= locks.Retry
		}
	case locks.OpExtend:
		if cmd.Lease, cmd.Final = k.lease, c.leaving; c.leaving {
			cmd.Lease = finalLease
		}
	}
	c.sim.world.after(time.Millisecond, func() {
		if !p.isRunning(boot) {
			return
		}
		p.runRequest(func() {
			x := c.connect(p)
			c.sim.checker.recordRequest(x, cmd)
			x.sess.Submit([]locks.Command{cmd}, func() {})
		})
	})
	c.sim.world.after(400*time.Millisecond+2*c.sim.world.longestRoundTrip(), func() {
		if c.awaitedRef == id {
			c.targetRank = c.sim.rand.IntN(len(c.sim.world.nodes))
			c.sendRequest(op)
		}
	})
}

// retrySoon resends a request after a short delay, unless a reply arrives meanwhile.
func (c *client) retrySoon(op locks.Op) {
	heard := c.replyCount
	c.sim.world.after(20*time.Millisecond, func() {
		if c.replyCount == heard {
			c.sendRequest(op)
		}
	})
}

func (c *client) handleReply(r *locks.Reply) {
	c.awaitedRef = 0
	c.replyCount++
	switch r.Code {
	case locks.Moved:
		c.targetRank = c.redirectTarget()
		c.retrySoon(r.Op)
	case locks.Granted:
		c.token, c.permit = r.Token, newPermit(r.Token, &c.asked, r.Slot, r.MoreSlots)
		c.sim.checker.checkMutualExclusion(c, r)
		c.useLock()
	case locks.Extended:
		if c.leaving {
			c.scheduleNextRound()
		} else {
			c.useLock()
		}
	case locks.Cancelled: // superseded by this client's retry with the same ticket
		c.retrySoon(locks.OpAcquire)
	case locks.Released, locks.NotHolder:
		c.sim.checker.removeHolder(c)
		c.scheduleNextRound()
	default: // timed out, or the cluster version is too low
		c.scheduleNextRound()
	}
}

// releaseLateGrant releases a grant that arrived too late to be used.
func (c *client) releaseLateGrant(x *clientConn, r *locks.Reply) {
	c.sim.lastRef++
	cmd := locks.Command{Op: locks.OpRelease, Ref: c.sim.lastRef, Key: r.Key, Token: r.Token}
	x.proc.runRequest(func() {
		if !x.closed {
			c.sim.checker.recordRequest(x, cmd)
			x.sess.Submit([]locks.Command{cmd}, func() {})
		}
	})
}

// useLock holds the key for a random time, and then extends or releases it.
func (c *client) useLock() {
	c.confirmedAt = c.sim.world.now
	c.sim.checker.checkFencedWrite(c)
	c.sim.world.after(time.Duration(c.sim.rand.IntN(400))*time.Millisecond, func() {
		if !c.sim.faultsEnded && c.sim.rand.IntN(4) == 0 {
			c.sendRequest(locks.OpExtend)
			return
		}
		c.sim.checker.checkFencedWrite(c)
		c.sim.checker.removeHolder(c)
		if c.leaving = c.sim.rand.IntN(8) == 0; c.leaving {
			c.sendRequest(locks.OpExtend)
		} else {
			c.sendRequest(locks.OpRelease)
		}
	})
}

// redirectTarget returns the rank of the node that the current node reports as active, or a random
// rank.
func (c *client) redirectTarget() int {
	p := c.sim.world.nodes[c.targetRank%len(c.sim.world.nodes)]
	if p.up {
		for i, name := range c.sim.world.cfg.Names {
			if name == p.node.Active().Name {
				return i
			}
		}
	}
	return c.sim.rand.IntN(len(c.sim.world.nodes))
}
