package ws

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// ops are the requests other than hello. Each returns its error response, if any.
var ops = map[string]struct {
	needsID bool
	run     func(c *socket, m message) *reply.Response
}{
	"acquire": {true, (*socket).acquire},
	"release": {true, func(c *socket, m message) *reply.Response { return c.byToken(m, params.Release, locks.OpRelease) }},
	"extend":  {true, func(c *socket, m message) *reply.Response { return c.byToken(m, params.Extend, locks.OpExtend) }},
	"cancel":  {true, (*socket).cancelAcquire},
	"ping":    {true, (*socket).ping},
	"watch":   {false, (*socket).watch},
	"unwatch": {false, (*socket).unwatch},
}

// Operations lists the requests other than hello.
func Operations() []string { return slices.Sorted(maps.Keys(ops)) }

// handle serves one message.
func (c *socket) handle(text []byte) {
	m, refusal := parseMessage(c.fields, text)
	c.fields = m.fields
	switch op, known := ops[m.op]; {
	case refusal != nil:
		c.violation(refusal.Plain)
	case m.op == "hello":
		c.hello(m)
	case !c.authenticated():
		c.close(noHello)
	case !known:
		c.violation(fmt.Sprintf("op: unknown operation %q", reply.Shorten(m.op, 32)))
	case op.needsID && m.id == 0:
		c.violation("id: is required for " + m.op)
	default:
		if refusal := op.run(c, m); refusal != nil {
			c.respond(errorResponse(m.id, refusal))
		}
	}
	c.greeted = true
}

func (c *socket) hello(m message) {
	in, refusal := helloSchema.Decode(m.fields)
	c.owner = in.owner
	switch {
	case refusal != nil:
		c.violation(refusal.Plain)
	case c.greeted:
		c.violation("op: hello must be the first message")
	case c.client.Authenticate != nil && in.auth != "", !c.authenticated():
		c.authenticate(in.auth)
	}
}

func (c *socket) authenticate(token string) {
	switch who, refusal := c.client.Authenticate(token); {
	case refusal == nil:
		c.who.Store(who)
		c.reauthorize() // a concurrent revocation may have missed it
	case refusal.Status == http.StatusTooManyRequests:
		c.close(tooManyGuesses)
	default:
		c.close(unauthenticated)
	}
}

func (c *socket) acquire(m message) *reply.Response {
	in, refusal := acquireSchema.Decode(m.fields)
	if refusal != nil {
		return refusal
	}
	if refusal = c.expect(m.id, in.Key); refusal != nil {
		c.runBatch() // its results may free the id or a slot
		refusal = c.expect(m.id, in.Key)
	}
	if refusal != nil {
		if refusal.Problem().Code == reply.Limit {
			c.node.NoteLimit(node.LimitPending, c.client.Remote)
		}
		return refusal
	}
	cmd := in.Command(locks.OpAcquire)
	if in.Owner != "" {
		cmd.Origin = new(c.origin(in.Owner))
	}
	c.submit(m.id, cmd)
	return nil
}

// expect registers an acquire as pending.
func (c *socket) expect(id uint64, key string) *reply.Response {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, used := c.pending[id]; used {
		return reply.Invalid("id", "is in use by a pending acquire")
	}
	if len(c.pending)+c.out.late >= c.srv.cfg.MaxPending {
		return reply.OverLimit(locks.LimitPending, key)
	}
	c.pending[id] = waiter{}
	return nil
}

func (c *socket) byToken(m message, schema params.Schema[params.Lock], op locks.Op) *reply.Response {
	in, refusal := schema.Decode(m.fields)
	if refusal == nil {
		c.submit(m.id, in.Command(op))
	}
	return refusal
}

func (c *socket) cancelAcquire(m message) *reply.Response {
	target, refusal := cancelSchema.Decode(m.fields)
	if refusal != nil {
		return refusal
	}
	c.mu.Lock()
	c.cancels = append(c.cancels, m.id)
	c.mu.Unlock()
	c.submit(target, locks.Command{Op: locks.OpCancel})
	return nil
}

func (c *socket) ping(m message) *reply.Response {
	_, refusal := params.None.Decode(m.fields)
	if refusal == nil {
		c.respond(response{ID: m.id, Status: "pong"})
	}
	return refusal
}

// respond sends a response that does not come from the node, once earlier requests have run.
func (c *socket) respond(res response) {
	c.runBatch()
	c.send(res)
}

func (c *socket) origin(owner string) locks.Origin {
	return locks.Origin{Owner: owner, Remote: c.client.Remote, Transport: "ws", Identity: c.who.Load().Name()}
}
