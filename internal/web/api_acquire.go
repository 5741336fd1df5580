package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const (
	acquirePath    = "/v1/acquire"
	defaultMaxWait = 50 * time.Second // many proxies time out after a minute without a response
	maxWaitSetting = "HOLDFAST_HTTP_MAX_WAIT"
)

var acquireSchema = params.Acquire(
	params.Optional("poll", func(in *params.Lock) **time.Duration { return &in.Poll }, params.Pointer(params.Duration)),
)

// handleAcquire parses an acquire request, waits for the lock and responds. A grant or queue
// position that cannot be delivered to the client is withdrawn.
func (s *Server) handleAcquire(w http.ResponseWriter, r *http.Request) {
	in, errResp := acquireSchema.Read(w, r)
	errResp = cmp.Or(errResp, s.checkPoll(in.Poll))
	if errResp != nil {
		reply.Send(w, r, errResp)
		return
	}
	a := s.newAttempt(r, in)
	if a.isTicketReleased() {
		reply.Send(w, r, ticketReleasedResponse(in.Key))
		return
	}
	res := a.buildResponse(r, a.runUnlessAbandoned(r.Context()))
	failed := res.Problem() != nil
	if failed {
		a.withdraw()
	}
	a.updateDeadline(r)
	if reply.Send(w, r, res) != nil {
		a.rememberDeadline(s.reattachGrace)
		if !failed {
			a.withdraw()
		}
	}
}

// checkPoll rejects a poll duration above the limit. If the limit is configured below its default,
// a poll between the two is shortened instead, so that existing clients keep working.
func (s *Server) checkPoll(poll *time.Duration) *reply.Response {
	if limit := max(s.cfg.MaxWait, defaultMaxWait); poll != nil && *poll > limit {
		return reply.Invalid("poll", fmt.Sprintf("must be at most %s seconds (%s)", reply.Seconds(limit), maxWaitSetting))
	}
	return nil
}

// attempt holds the state of one HTTP acquire request, from parsing to response.
type attempt struct {
	server     *Server
	input      params.Lock
	caller     *auth.Caller
	origin     locks.Origin
	userAgent  string
	ticket     locks.Ticket // the client's, or a generated one
	accepts202 bool         // the client has asked for polling in JSON; any other would mistake a 202 for a grant
	startedAt  time.Time
	deadline   time.Time // end of the wait set by the first request with this ticket; zero: none

	sess     *node.Session
	inbox    replyInbox
	position uint32      // queue position on arrival; 0: not queued
	result   locks.Reply // the table's final reply; Code 0: none yet

	ticketPublished bool                    // the client is being sent the generated ticket
	deadlineEntry   *ticketEntry[time.Time] // what this request last stored in Server.waitDeadlines
}

// waitOutcome is how the wait for a grant ended.
type waitOutcome uint8

const (
	waitDecided    waitOutcome = iota // the table sent its final reply
	waitPollEnded                     // the poll ended with the request still queued
	waitClientGone                    // the client disconnected, or its auth token was revoked
	waitShutdown                      // the server is shutting down
	waitReleased                      // the client released the ticket while the acquire was being submitted
)

func (s *Server) newAttempt(r *http.Request, in params.Lock) *attempt {
	a := &attempt{
		server: s, input: in, caller: callerOf(r), origin: s.lockOrigin(r, in.Owner), userAgent: r.UserAgent(),
		ticket: in.Ticket, accepts202: in.Poll != nil && !reply.WantsPlain(r), inbox: newInbox(), startedAt: time.Now(),
	}
	if in.Wait > 0 {
		a.deadline = a.startedAt.Add(in.Wait)
	}
	if !a.isResumable() {
		rand.Read(a.ticket[:]) // never fails
		return a
	}
	if first, found := s.waitDeadlines.load(a.ticketID()); found {
		a.deadline, a.input.Wait = first, max(time.Until(first), time.Millisecond)
	}
	a.rememberDeadline(s.cfg.MaxWait + s.reattachGrace) // a repeat may arrive while this request is open
	return a
}

// isResumable reports whether the client knows the ticket, and so can repeat the request to recover
// its queue position or grant.
func (a *attempt) isResumable() bool { return !a.input.Ticket.IsZero() }

func (a *attempt) ticketID() ticketID { return newTicketID(a.origin.Identity, a.input.Key, a.ticket) }

// noPoll, as a poll duration, keeps the request open until the table's final reply.
const noPoll = -1

// buildCommand returns the acquire command, and how long to keep the request open while it is
// queued.
func (a *attempt) buildCommand() (c locks.Command, poll time.Duration) {
	c = a.input.Command(locks.OpAcquire)
	c.Ticket = a.ticket
	if !a.isResumable() {
		c.Flags |= locks.TicketUnsent
	}
	limit := a.server.cfg.MaxWait
	switch {
	case a.input.Poll != nil:
		return c, min(*a.input.Poll, limit)
	case a.isResumable():
		return c, limit
	}
	if c.Wait == 0 || c.Wait > limit {
		c.Wait = limit
	}
	return c, noPoll
}

// runUnlessAbandoned is run, except that an immediate grant for a ticket which the table has seen
// before is claimed only if its client stays connected for node.LateAcquireDelay. A waiter needs no
// delay, because it leaves the queue after its client.
func (a *attempt) runUnlessAbandoned(ctx context.Context) waitOutcome {
	if outcome := a.run(ctx, locks.FirstAttempt); !a.result.Late {
		return outcome
	}
	a.result = locks.Reply{}
	select {
	case <-time.After(node.LateAcquireDelay):
		return a.run(ctx, 0)
	case <-ctx.Done():
		return waitClientGone
	case <-a.server.pollCtx.Done():
		return waitShutdown
	}
}

// run submits the acquire and waits. It closes the session before the last check for replies, so
// that no grant can arrive unnoticed.
func (a *attempt) run(ctx context.Context, number uint64) waitOutcome {
	c, poll := a.buildCommand()
	c.Attempt, c.WithholdLate = number, number != 0
	a.sess = a.server.node.OpenFor(a.caller, a.origin, inboxWithUserAgent{a.inbox, a.userAgent})
	submitCommand(a.sess, c)
	if a.isTicketReleased() { // checked again: that release may have reached the table first, and found nothing
		closeSession(a.sess)
		return waitReleased
	}
	outcome := a.awaitResult(ctx, poll)
	if outcome == waitPollEnded && a.accepts202 && !a.isResumable() {
		outcome = a.publishTicket(ctx)
	}
	closeSession(a.sess)
	if a.drainInbox() {
		return waitDecided
	}
	return outcome
}

// awaitResult waits for the table's final reply, the end of the poll, a disconnect or shutdown. A
// poll ends only once the node has confirmed the queue position, which may need a standby's
// acknowledgement.
func (a *attempt) awaitResult(ctx context.Context, poll time.Duration) waitOutcome {
	if a.drainInbox() { // fast path: no timer if the reply is already there
		return waitDecided
	}
	var pollTimer <-chan time.Time
	if poll != noPoll {
		pollTimer = time.After(poll)
	}
	for pollEnded := false; !pollEnded || a.position == 0; {
		select {
		case r := <-a.inbox:
			if a.recordReply(r) {
				return waitDecided
			}
		case <-pollTimer:
			pollEnded = true
		case <-ctx.Done():
			return waitClientGone
		case <-a.caller.Done():
			return waitClientGone
		case <-a.server.pollCtx.Done():
			return waitShutdown
		}
	}
	return waitPollEnded
}

// recordReply stores a reply and reports whether it is final, that is, anything but Queued.
func (a *attempt) recordReply(r locks.Reply) bool {
	if r.Code == locks.Queued {
		a.position = r.Position
		if r.WaitLeft > 0 { // another node may have received the first request
			a.deadline = time.Now().Add(r.WaitLeft)
		}
		return false
	}
	a.result = r
	return true
}

// drainInbox records the replies that have arrived and reports whether the final one has.
func (a *attempt) drainInbox() bool {
	for a.result.Code == 0 && len(a.inbox) > 0 {
		a.recordReply(<-a.inbox)
	}
	return a.result.Code != 0
}

// publishTicket replicates the waiter of a server-generated ticket before the client learns the
// ticket, so that the queue position survives a failover.
func (a *attempt) publishTicket(ctx context.Context) waitOutcome {
	a.position, a.ticketPublished = 0, true
	submitCommand(a.sess, locks.Command{Op: locks.OpTicketSent, Key: []byte(a.input.Key), Ticket: a.ticket})
	return a.awaitResult(ctx, 0)
}

type queuedBody struct {
	Status       string        `json:"status"`
	Key          string        `json:"key"`
	Ticket       reply.Ticket  `json:"ticket"`
	Position     uint32        `json:"position"`
	RepeatWithin reply.Seconds `json:"repeat_within"`
}

func (a *attempt) buildResponse(r *http.Request, outcome waitOutcome) *reply.Response {
	s := a.server
	key := a.input.Key
	result := &a.result
	switch {
	case outcome == waitReleased:
		s.releaseTicket(r, key, a.ticket) // if this fails, the claim ends with its grace period or lease
		return ticketReleasedResponse(key)
	case result.Code == locks.NotGranted && !result.Held, outcome == waitPollEnded && !a.accepts202:
		return a.timeoutResponse(r)
	case outcome == waitDecided && result.Code != locks.Granted:
		return s.errorResponse(r, key, result)
	case !a.caller.May(auth.Lock, []byte(key)): // rights can change during the wait
		return s.rejectLostRights(r, key)
	case outcome == waitClientGone, outcome == waitDecided && a.clientDisconnected(r):
		return halfClosedResponse()
	case outcome == waitDecided:
		return reply.OK(&reply.Result{Status: "granted", Key: key, Token: result.Token, Lease: result.Lease, Slot: result.Slot, MoreSlots: result.MoreSlots,
			Ticket: a.ticket, Waited: result.Waited, Resource: result.Resource}, grantText(result))
	case outcome == waitShutdown:
		return reply.Stopping()
	}
	return &reply.Response{Status: http.StatusAccepted, Body: queuedBody{"queued", key, reply.Ticket(a.ticket), a.position, reply.Seconds(s.reattachGrace)}}
}

// grantText returns the fencing token and, on a second line, any resource.
func grantText(grant *locks.Reply) string {
	text := strconv.FormatUint(uint64(grant.Token), 10)
	if grant.Resource != "" {
		text += "\n" + grant.Resource
	}
	return text
}

// timeoutResponse builds the not_granted response. It names the server's limit if that ended the
// wait before the client's own timeout.
func (a *attempt) timeoutResponse(r *http.Request) *reply.Response {
	limit := a.server.cfg.MaxWait
	result := locks.Reply{Code: locks.NotGranted, Holder: a.result.Holder, Resource: a.result.Resource, Detail: a.result.Detail}
	if time.Since(a.startedAt) < limit || (a.input.Wait != 0 && a.input.Wait <= limit) {
		return a.server.errorResponse(r, a.input.Key, &result)
	}
	return reply.NotGrantedResponse(&result, fmt.Sprintf("%q was not granted within %s seconds, the limit for one request: "+
		"to wait longer, send a ticket and repeat the request with it, or raise %s", a.input.Key, reply.Seconds(limit), maxWaitSetting),
		a.caller, reply.Extensions{Key: a.input.Key, Reason: "timeout", Setting: maxWaitSetting})
}

// clientDisconnected reports whether the client has closed the connection. Call it before writing
// the grant: afterwards the client may have read the grant and closed normally. net/http stops
// watching a connection once any byte follows the request, so if the request was queued the socket
// is checked too.
func (a *attempt) clientDisconnected(r *http.Request) bool {
	if r.Context().Err() != nil {
		return true
	}
	c, ok := r.Context().Value(connContextKey{}).(*trackedConn)
	return ok && a.position != 0 && closedByClient(c.Conn)
}

// halfClosedResponse is the error for a client that has closed its side of the connection, as nc
// does at the end of its input. If it still reads, it must not get net/http's default, an empty
// 200.
func halfClosedResponse() *reply.Response {
	return reply.Fail(reply.BadRequest, "the client closed its side of the connection before the response: keep it open until then")
}

// withdraw gives up a grant or queue position that was not delivered to the client: immediately, or
// after the grace period if the client can retry with its ticket.
func (a *attempt) withdraw() {
	key, result := []byte(a.input.Key), a.result
	if a.isResumable() {
		if result.Code == locks.Granted {
			submitCommand(a.sess, locks.Command{Op: locks.OpUndelivered, Key: key, Token: result.Token})
		}
		return
	}
	if result.Code == 0 { // queued, or granted since the session closed
		result, _ = a.server.runCommand(nil, a.origin, locks.Command{Op: locks.OpCancelTicket, Key: key, Ticket: a.ticket})
	}
	if result.Code == locks.Granted || result.Code == locks.AlreadyGranted {
		a.server.runCommand(nil, a.origin, locks.Command{Op: locks.OpRelease, Key: key, Token: result.Token})
	}
}
