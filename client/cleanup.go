package client

import (
	"sync"
	"time"

	"holdfast/wire"
)

// cleanup is a lock that must not stay behind: a grant to give back, or an
// attempt given up that may still be granted. It is settled in the background,
// retried like a release and for as long; after that only the lease is left to
// end it. The scheduler rings it for each try; answers ring it sooner.
type cleanup struct {
	alarm

	// Static.
	c       *Client
	key     string
	leaseMS uint32
	slots   uint16
	flags   wire.Flags
	ticket  wire.Ticket
	named   bool   // the ticket is the user's
	had     uint64 // what the attempt was granted once, which is not owed; 0 = nothing

	mu    sync.Mutex // guards what follows
	token uint64     // to release; 0 = not known: ask by ticket
	until instant    // no more tries after that; 0 = none was made
	hops  int        // redirects in a row
	over  bool
	asked int    // acquires of the attempt that are not answered; only the last answer tells what became of it
	conn  *conn  // of the last one,
	id    uint32 // and its id there
	again bool   // that one has been cancelled a second time
}

// maxCleanups bounds what is owed at once; more is left to the leases.
const maxCleanups = 1 << 17

// tryTime is how long a release, or a try to settle a cleanup, waits for its
// answer before another connection is tried beside it.
const tryTime = time.Second

// recancelTime is after how long an acquire that is still not answered is
// cancelled once more: a node whose answers wait for a standby may say "nothing
// pending" of one that it has only just queued.
const recancelTime = 200 * time.Millisecond

// cleanup takes on what a may leave behind. Nothing happens until it is due, or
// owns a call that is answered.
func (a *acquisition) cleanup() *cleanup {
	c := a.c
	d := &cleanup{
		c: c, key: a.key, leaseMS: a.spec.leaseMS, slots: a.spec.slots, ticket: a.spec.ticket, named: a.spec.named,
		flags: a.spec.flags&(wire.FlagShared|wire.FlagBound) | wire.FlagTry | wire.FlagRetry,
	}
	return c.owe(d)
}

// cleanup takes on the release of token, a grant that the ticket of l was given.
func (l *Lock) cleanup(token uint64) *cleanup {
	return l.c.owe(&cleanup{c: l.c, key: l.key, token: token, named: l.named})
}

func (c *Client) owe(d *cleanup) *cleanup {
	d.who = d
	c.scheduler.mu.Lock()
	defer c.scheduler.mu.Unlock()
	if c.scheduler.owed >= maxCleanups {
		d.over = true
		c.count.abandoned.Add(1)
		return d
	}
	c.scheduler.owed++
	return d
}

// settle ends a cleanup, whatever became of it.
func (d *cleanup) settle() {
	d.mu.Lock()
	over := d.over
	d.over = true
	d.mu.Unlock()
	if over {
		return
	}
	w := &d.c.scheduler
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removeLocked(&d.alarm)
	if w.owed--; w.owed == 0 && w.clear != nil {
		close(w.clear)
		w.clear = nil
	}
}

// settleAll waits until nothing is owed, for at most d.
func (c *Client) settleAll(d time.Duration) {
	w := &c.scheduler
	w.mu.Lock()
	if w.owed == 0 {
		w.mu.Unlock()
		return
	}
	w.clear = make(chan struct{})
	cleared := w.clear
	w.mu.Unlock()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-cleared:
	case <-timer.C:
	}
}

// due has the scheduler try to settle d at t.
func (d *cleanup) due(t instant) { d.c.scheduler.set(&d.alarm, t) }

// ring makes one try.
func (d *cleanup) ring(now instant) (again instant) {
	c := d.c
	d.mu.Lock()
	if d.until == 0 {
		d.until = now.add(c.cfg.releaseFor)
	}
	token, over, late := d.token, d.over, now >= d.until
	d.mu.Unlock()
	if over {
		return 0
	}
	if token == 0 && !late && d.cancelAgain(now) {
		return now.add(tryTime - recancelTime)
	}
	n := c.pick()
	if late || n == nil && c.closing.Load() {
		c.count.abandoned.Add(1)
		c.cfg.log.Warn("gave up releasing; the lease will end it", "key", d.key, "token", token)
		d.settle()
		return 0
	}
	if n == nil {
		c.seek()
		return now.add(c.cfg.releaseEvery)
	}
	if token == 0 {
		n.reclaim(d, now)
		return now.add(recancelTime)
	}
	n.release(d, token, now)
	return now.add(tryTime)
}

// note notes that an acquire of the attempt is on its way.
func (d *cleanup) note(n *conn, id uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked++
	d.conn, d.id, d.again = n, id, false
}

// cancelAgain cancels the last acquire once more, if it is not answered yet.
func (d *cleanup) cancelAgain(now instant) bool {
	d.mu.Lock()
	n, id, again := d.conn, d.id, d.again
	d.again = true
	d.mu.Unlock()
	if n == nil || again {
		return false
	}
	n.mu.Lock()
	if cl := n.table.at(id); n.why != nil || cl == nil || cl.owner != owner(d) {
		n.mu.Unlock()
		return false
	}
	n.cancelLocked(id, now)
	n.unlockAndWrite()
	return true
}

// release asks for the release of token.
func (n *conn) release(d *cleanup, token uint64, now instant) {
	cl := n.c.calls.get(d.key)
	cl.owner, cl.named = d, d.named
	if n.send(cl, &wire.Request{Op: wire.OpRelease, Token: token}, now) != nil {
		n.c.calls.put(cl)
		d.due(now.add(n.c.cfg.releaseEvery))
	}
}

// reclaim asks what became of an attempt and cancels it in the same breath: a
// grant is answered again, a place in the queue is moved here and withdrawn,
// and if there is neither, at worst a lock is taken that was free, and given
// back.
func (n *conn) reclaim(d *cleanup, now instant) {
	cl := n.c.calls.get(d.key)
	cl.owner = d
	r := wire.Request{Op: wire.OpAcquire, Flags: d.flags, LeaseMS: d.leaseMS, Slots: d.slots, Ticket: d.ticket}
	n.mu.Lock()
	if n.enqueueLocked(cl, &r, now) != nil {
		n.mu.Unlock()
		n.c.calls.put(cl)
		d.due(now.add(n.c.cfg.releaseEvery))
		return
	}
	id := cl.id
	d.note(n, id) // no answer can come before n.mu is free
	n.cancelLocked(id, now)
	n.unlockAndWrite()
}

// finish takes the answer to a try, or to the acquire that was given up.
func (d *cleanup) finish(cl *call) {
	now := d.c.clock.now()
	res := &cl.res
	more := cl.op == wire.OpAcquire && d.answered()
	switch {
	case res.err != nil:
		d.failed(res.err, now)
	case res.status == wire.StatusMoved:
		d.moved(res, now)
	case cl.op == wire.OpAcquire && res.status == wire.StatusGranted && res.token != d.had:
		d.owes(res.token, now)
	case more: // this one gave way to a later one, of which nothing is known yet
	default: // released, not held, not granted, withdrawn: nothing is left behind
		d.settle()
	}
}

// answered counts an answer to an acquire, and says whether others are to come.
func (d *cleanup) answered() (more bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked--
	return d.asked > 0
}

// owes notes that it is token that must be released.
func (d *cleanup) owes(token uint64, now instant) {
	d.mu.Lock()
	another := d.over || d.token != 0 && d.token != token
	if !another {
		d.token, d.hops = token, 0
	}
	d.mu.Unlock()
	if another {
		// A try that was thought lost was read late and took the lock anew.
		d = d.c.owe(&cleanup{c: d.c, key: d.key, token: token, named: d.named})
	}
	d.due(now)
}

func (d *cleanup) failed(err error, now instant) {
	se, ok := err.(*ServerError)
	switch {
	case !ok:
		d.due(now) // the next connection, if there is one
	case se.passes():
		d.due(now.add(d.c.cfg.releaseEvery))
	case se.Code == wire.CodeMismatch: // tickets are looked up before slots: nothing stands there under this one
		d.settle()
	default:
		d.c.cfg.log.Warn("cannot release", "key", d.key, "err", err)
		d.settle()
	}
}

func (d *cleanup) moved(res *result, now instant) {
	d.c.moved(res.conn, res.addr, res.node)
	d.mu.Lock()
	d.hops++
	pause := d.hops > maxHops || res.addr == ""
	if pause {
		d.hops = 0
	}
	d.mu.Unlock()
	if pause {
		now = now.add(d.c.cfg.releaseEvery)
	}
	d.due(now)
}
