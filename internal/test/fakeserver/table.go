package fakeserver

import (
	"slices"
	"sync"
	"time"

	"holdfast/wire"
)

// Grace is how long a claim with a ticket outlives its connection.
const Grace = 5 * time.Second

// Table is a minimal lock table: holders, a queue and timers for each key. It honours slots and
// shared mode, but does not check requests for a mismatch.
type Table struct {
	mu        sync.Mutex
	lastToken uint64
	keys      map[string]*keyEntry
	history   []EndedGrant
}

type keyEntry struct {
	key     string
	holders []*claim
	queue   []*claim
	polls   []*poll
}

// claim is a holder or a waiter.
type claim struct {
	entry      *keyEntry
	conn       *Conn // connection of the latest request; nil = closed
	request    wire.Request
	token      uint64 // 0 while it waits
	slot       uint16 // valid if request.Slots is above 1
	final      bool   // the latest extension was final
	expiresAt  time.Time
	delivered  bool
	timer      *time.Timer // ends the wait, and later the lease
	graceTimer *time.Timer
}

// EndedGrant records how a grant ended.
type EndedGrant struct {
	Key   string
	Token uint64
	How   string // released, expired, forced, withdrawn
	At    time.Time
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{keys: make(map[string]*keyEntry)} }

// Holder returns the token of key's first holder, or 0.
func (t *Table) Holder(key string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.keys[key]; e != nil && len(e.holders) > 0 {
		return e.holders[0].token
	}
	return 0
}

// BusyKeys returns the keys that have holders or waiters, sorted.
func (t *Table) BusyKeys() (keys []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.keys {
		if len(e.holders)+len(e.queue) > 0 {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Waiting returns the number of waiters for key.
func (t *Table) Waiting(key string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.keys[key]; e != nil {
		return len(e.queue)
	}
	return 0
}

// History returns how grants ended, in order.
func (t *Table) History() []EndedGrant {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.history)
}

// Take grants key to a simulated other client and returns its token.
func (t *Table) Take(key string, lease time.Duration) (token uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &claim{entry: t.entryFor(key), delivered: true}
	a.request.LeaseMS = uint32(lease.Milliseconds())
	t.grant(a)
	return a.token
}

// Revive restores ended grants with their tokens, to simulate a node that missed their releases.
func (t *Table) Revive(ended []EndedGrant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range ended {
		a := &claim{entry: t.entryFor(g.Key), delivered: true}
		t.lastToken = g.Token - 1
		t.grant(a)
	}
}

// Queue adds r as a waiter without a connection, which is the state of a waiter after a failover.
func (t *Table) Queue(r wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := &claim{entry: t.entryFor(string(r.Key)), request: r}
	a.entry.queue = append(a.entry.queue, a)
	t.startGrace(a)
}

// End ends the grant with that token. how is "released", or "forced", which also pushes the loss.
func (t *Table) End(token uint64, how string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.findHolder(token); a != nil {
		t.endGrant(a, how)
	}
}

func (t *Table) entryFor(key string) *keyEntry {
	e := t.keys[key]
	if e == nil {
		e = &keyEntry{key: key}
		t.keys[key] = e
	}
	return e
}

func (t *Table) findHolder(token uint64) *claim {
	for _, e := range t.keys {
		for _, a := range e.holders {
			if a.token == token {
				return a
			}
		}
	}
	return nil
}

func (t *Table) acquire(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entryFor(string(r.Key))
	if r.Flags&wire.FlagRetry != 0 && t.reattach(e, c, r) {
		return
	}
	a := &claim{entry: e, conn: c, request: *r}
	if len(e.queue) == 0 && e.hasRoomFor(a) {
		t.grant(a)
		return
	}
	if r.Flags&wire.FlagTry != 0 {
		c.Reply(r, wire.Reply{Status: wire.StatusNotGranted})
		return
	}
	e.queue = append(e.queue, a)
	for _, h := range e.holders {
		h.pushContended()
	}
	if r.WaitMS != 0 {
		a.timer = time.AfterFunc(time.Duration(r.WaitMS)*time.Millisecond, func() { t.expireWait(a) })
	}
}

// reattach moves the claim with r's ticket to c, and reports whether there was one.
func (t *Table) reattach(e *keyEntry, c *Conn, r *wire.Request) bool {
	for _, a := range slices.Concat(e.holders, e.queue) {
		if a.request.Ticket != r.Ticket {
			continue
		}
		if a.token == 0 && a.conn != nil {
			a.conn.Reply(&a.request, wire.Reply{Status: wire.StatusCancelled, Replaced: true})
		}
		stopTimer(a.graceTimer)
		a.graceTimer = nil
		a.conn, a.request.ID = c, r.ID
		if a.token != 0 {
			t.sendGrant(a)
		}
		return true
	}
	return false
}

// hasRoomFor reports whether a can hold the key together with the current holders.
func (e *keyEntry) hasRoomFor(a *claim) bool {
	shared := a.request.Flags&wire.FlagShared != 0
	limit := a.request.Slots
	for _, h := range e.holders {
		shared, limit = shared && h.request.Flags&wire.FlagShared != 0, min(limit, h.request.Slots)
	}
	return shared || len(e.holders) < max(1, int(limit))
}

func (t *Table) grant(a *claim) {
	stopTimer(a.timer)
	t.lastToken++
	a.token = t.lastToken
	for slices.ContainsFunc(a.entry.holders, func(h *claim) bool { return h.request.Slots > 1 && h.slot == a.slot }) {
		a.slot++
	}
	a.entry.holders = append(a.entry.holders, a)
	t.setLease(a, a.request.LeaseMS)
	a.entry.answerPolls()
	if a.conn != nil {
		t.sendGrant(a)
	} else {
		t.startGrace(a)
	}
}

func (t *Table) setLease(a *claim, ms uint32) {
	if ms == 0 {
		ms = 30_000
	}
	stopTimer(a.timer)
	d := time.Duration(ms) * time.Millisecond
	a.expiresAt = time.Now().Add(d)
	a.timer = time.AfterFunc(d, func() { t.expireLease(a) })
}

func (t *Table) sendGrant(a *claim) {
	left := time.Until(a.expiresAt)
	grant := wire.Reply{Status: wire.StatusGranted, Token: a.token, LeaseMS: uint32(left.Milliseconds())}
	if a.request.Slots > 1 && a.conn.s.Features&wire.FeatureHolders != 0 {
		grant.Slot, grant.HasSlot = a.slot, true
	}
	a.conn.Reply(&a.request, grant)
	a.pushContended()
}

// pushContended sends the number of waiters to a holder that asked for it.
func (a *claim) pushContended() {
	if n := len(a.entry.queue); n > 0 && a.conn != nil && a.request.Flags&wire.FlagContended != 0 {
		a.conn.Send(wire.Reply{Op: wire.OpContended, Key: []byte(a.entry.key), Token: a.token, Waiters: uint32(n)})
	}
}

func (t *Table) endGrant(a *claim, how string) {
	stopTimer(a.timer)
	stopTimer(a.graceTimer)
	a.entry.holders = slices.DeleteFunc(a.entry.holders, func(h *claim) bool { return h == a })
	t.history = append(t.history, EndedGrant{a.entry.key, a.token, how, time.Now()})
	reason := map[string]wire.Reason{"expired": wire.ReasonExpired, "forced": wire.ReasonForced, "superseded": wire.ReasonSuperseded}[how]
	if a.conn != nil && reason != 0 {
		a.conn.Send(wire.Reply{Op: wire.OpLost, Key: []byte(a.entry.key), Token: a.token, Reason: reason})
	}
	t.serveQueue(a.entry)
	a.entry.answerPolls()
}

func (t *Table) serveQueue(e *keyEntry) {
	for len(e.queue) > 0 && e.hasRoomFor(e.queue[0]) {
		next := e.queue[0]
		e.queue = e.queue[1:]
		t.grant(next)
	}
}

func (t *Table) expireLease(a *claim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.findHolder(a.token) != a || time.Now().Before(a.expiresAt):
	case a.final:
		t.endGrant(a, "released")
	default:
		t.endGrant(a, "expired")
	}
}

// RemoveWaiter cancels the first waiter for key, as an operator would.
func (t *Table) RemoveWaiter(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dequeue(t.entryFor(key).queue[0], wire.StatusCancelled)
}

func (t *Table) expireWait(a *claim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dequeue(a, wire.StatusNotGranted)
}

// dequeue removes a from the queue and, unless status is 0, sends it that status. It reports
// whether a was queued.
func (t *Table) dequeue(a *claim, status wire.Status) bool {
	i := slices.Index(a.entry.queue, a)
	if i < 0 {
		return false
	}
	a.entry.queue = slices.Delete(a.entry.queue, i, i+1)
	stopTimer(a.timer)
	stopTimer(a.graceTimer)
	if a.conn != nil && status != 0 {
		a.conn.Reply(&a.request, wire.Reply{Status: status})
	}
	t.serveQueue(a.entry)
	return true
}

func (t *Table) release(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.findHolder(r.Token); a != nil && a.entry.key == string(r.Key) {
		c.Reply(r, wire.Reply{Status: wire.StatusReleased})
		t.endGrant(a, "released")
		return
	}
	c.Reply(r, wire.Reply{Status: wire.StatusNone})
}

func (t *Table) extend(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.findHolder(r.Token)
	if a == nil || a.entry.key != string(r.Key) {
		c.Reply(r, wire.Reply{Status: wire.StatusNone})
		return
	}
	stopTimer(a.graceTimer)
	a.graceTimer, a.conn, a.delivered, a.final = nil, c, true, r.Options&wire.OptionFinal != 0
	left := uint32(time.Until(a.expiresAt).Milliseconds())
	t.setLease(a, r.LeaseMS)
	leaseMS := uint32(time.Until(a.expiresAt).Milliseconds())
	if r.Options&wire.OptionAtLeast != 0 && left > leaseMS {
		t.setLease(a, left)
	}
	c.Reply(r, wire.Reply{Status: wire.StatusExtended, LeaseMS: leaseMS})
}

func (t *Table) cancel(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.keys {
		for _, a := range e.queue {
			if a.conn == c && a.request.ID == r.Target {
				t.dequeue(a, wire.StatusCancelled)
				c.Reply(r, wire.Reply{Status: wire.StatusCancelled})
				return
			}
		}
	}
	c.Reply(r, wire.Reply{Status: wire.StatusNone})
}

func (t *Table) markDelivered(token uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.findHolder(token); a != nil {
		a.delivered = true
	}
}

// detachConn detaches the claims of c. If moved is set, its waiters get a redirect first.
func (t *Table) detachConn(c *Conn, moved bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.keys {
		e.endPolls(c, moved)
		for _, a := range slices.Concat(e.holders, e.queue) {
			if a.conn != c {
				continue
			}
			if moved && a.token == 0 {
				c.redirect(&a.request)
			}
			a.conn = nil
			t.startGrace(a)
		}
	}
}

// startGrace ends a detached claim after Grace unless it is reattached. A delivered grant that is
// not bound keeps its lease.
func (t *Table) startGrace(a *claim) {
	if a.token != 0 && a.delivered && a.request.Flags&wire.FlagBound == 0 {
		return
	}
	if a.request.Ticket.IsZero() {
		panic("the client sends tickets with every acquire")
	}
	stopTimer(a.graceTimer)
	var g *time.Timer
	g = time.AfterFunc(Grace, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if a.graceTimer != g {
			return
		}
		if !t.dequeue(a, 0) && t.findHolder(a.token) == a {
			t.endGrant(a, "withdrawn")
		}
	})
	a.graceTimer = g
}

func stopTimer(t *time.Timer) {
	if t != nil {
		t.Stop()
	}
}
