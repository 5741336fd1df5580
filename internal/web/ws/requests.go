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

// opHandlers maps each request op other than hello to its handler, which returns an error response
// or nil.
var opHandlers = map[string]struct {
	needsID bool
	run     func(c *socket, m message) *reply.Response
}{
	"acquire": {true, (*socket).handleAcquire},
	"release": {true, func(c *socket, m message) *reply.Response { return c.handleCommand(m, params.Release, locks.OpRelease) }},
	"extend":  {true, func(c *socket, m message) *reply.Response { return c.handleCommand(m, params.Extend, locks.OpExtend) }},
	"disable": {true, func(c *socket, m message) *reply.Response { return c.handleCommand(m, params.Disable, locks.OpDisable) }},
	"enable":  {true, func(c *socket, m message) *reply.Response { return c.handleCommand(m, params.Enable, locks.OpEnable) }},
	"cancel":  {true, (*socket).handleCancel},
	"holders": {true, (*socket).handleHolders},
	"ping":    {true, (*socket).handlePing},
	"watch":   {false, (*socket).handleWatch},
	"unwatch": {false, (*socket).handleUnwatch},
}

// Operations returns the sorted names of the request ops other than hello.
func Operations() []string { return slices.Sorted(maps.Keys(opHandlers)) }

// handleMessage parses and dispatches one client message.
func (c *socket) handleMessage(text []byte) {
	m, errResp := parseMessage(c.scratchFields, text)
	c.scratchFields = m.fields
	if m.isBoundAcquire() { // also if it is relayed
		c.pings.bound.Store(true)
	}
	switch op, known := opHandlers[m.op]; {
	case c.relayMessage(&m, text):
	case errResp != nil:
		c.closeForViolation(errResp.Plain)
	case m.op == "hello":
		c.handleHello(m)
	case !c.isAuthenticated():
		c.close(closeNoHello)
	case !known:
		c.closeForViolation(fmt.Sprintf("op: unknown operation %q", reply.Truncate(m.op, 32)))
	case op.needsID && m.id == 0:
		c.closeForViolation("id: is required for " + m.op)
	default:
		if errResp := op.run(c, m); errResp != nil {
			c.respondInOrder(errorResponse(m.id, errResp))
		}
	}
	c.sawFirstMessage = true
}

func (c *socket) handleHello(m message) {
	in, errResp := helloSchema.Decode(m.fields)
	c.owner = in.owner
	switch {
	case errResp != nil:
		c.closeForViolation(errResp.Plain)
	case c.sawFirstMessage:
		c.closeForViolation("op: hello must be the first message")
	case c.client.Authenticate != nil && in.auth != "", !c.isAuthenticated():
		c.authenticate(in.auth)
	}
}

func (c *socket) authenticate(token string) {
	switch caller, errResp := c.client.Authenticate(token); {
	case errResp == nil:
		c.authToken = token
		c.caller.Store(caller)
		c.reauthorize() // a concurrent Reauthorize may have run before the caller was stored
	case errResp.Status == http.StatusTooManyRequests:
		c.close(closeTooManyAuthFailures)
	default:
		c.close(closeUnauthenticated)
	}
}

func (c *socket) handleAcquire(m message) *reply.Response {
	in, errResp := acquireSchema.Decode(m.fields)
	if errResp != nil {
		return errResp
	}
	cmd := in.Command(locks.OpAcquire)
	if in.Owner != "" {
		cmd.Origin = new(c.lockOrigin(in.Owner))
	}
	var pending pendingAcquire
	if !cmd.Ticket.IsZero() {
		pending.delayed = &delayedClaim{command: cmd}
		cmd.Attempt, cmd.WithholdLate = locks.FirstAttempt, true // see delayedClaim
	}
	errResp = c.registerAcquire(m.id, in.Key, pending)
	if errResp != nil {
		c.runBatch() // the batch's replies may free the id or a MaxPending slot
		errResp = c.registerAcquire(m.id, in.Key, pending)
	}
	if errResp != nil {
		if errResp.Problem().Code == reply.Limit {
			c.node.NoteLimit(node.LimitPending, c.client.Remote)
		}
		return errResp
	}
	c.addToBatch(m.id, cmd)
	return nil
}

// registerAcquire records an acquire as pending. It fails if the id is in use or MaxPending is
// reached.
func (c *socket) registerAcquire(id uint64, key string, pending pendingAcquire) *reply.Response {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, used := c.pendingAcquires[id]; used {
		return reply.Invalid("id", "is in use by a pending acquire")
	}
	if len(c.pendingAcquires)+c.out.deferredCount >= c.srv.cfg.MaxPending {
		return reply.OverLimit(locks.LimitPending, key)
	}
	c.pendingAcquires[id] = pending
	return nil
}

func (c *socket) handleCommand(m message, schema params.Schema[params.Lock], op locks.Op) *reply.Response {
	in, errResp := schema.Decode(m.fields)
	if errResp == nil {
		c.addToBatch(m.id, in.Command(op))
	}
	return errResp
}

func (c *socket) handleCancel(m message) *reply.Response {
	target, errResp := cancelSchema.Decode(m.fields)
	if errResp != nil {
		return errResp
	}
	c.addToBatch(m.id, locks.Command{Op: locks.OpCancel, Ref: target})
	return nil
}

func (c *socket) handlePing(m message) *reply.Response {
	_, errResp := params.None.Decode(m.fields)
	if errResp == nil {
		c.respondInOrder(response{ID: m.id, Status: "pong"})
	}
	return errResp
}

// respondInOrder runs the earlier requests and then sends a response that does not come from the
// node.
func (c *socket) respondInOrder(res response) {
	c.runBatch()
	c.sendLocal(res)
}

func (c *socket) lockOrigin(owner string) locks.Origin {
	return locks.Origin{Owner: owner, Remote: c.client.Remote, Transport: "ws", Identity: c.caller.Load().Name()}
}
