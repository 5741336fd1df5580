package web

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"strconv"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

const (
	acquirePath = "/v1/acquire"

	maxPoll     = 50 * time.Second // proxies cut requests that are silent for a minute
	defaultPoll = 25 * time.Second // of a request that has a ticket
)

type acquireInput struct {
	key    string
	lease  time.Duration
	wait   time.Duration
	try    bool
	shared bool
	slots  uint16
	ticket *locks.Ticket
	owner  string
	poll   *time.Duration
}

var acquireSchema = schema[acquireInput]{
	need("key", func(in *acquireInput) *string { return &in.key }, parseKey),
	take("lease", func(in *acquireInput) *time.Duration { return &in.lease }, parseSeconds),
	take("wait", func(in *acquireInput) *time.Duration { return &in.wait }, secondsUpTo(maxWait)),
	take("try", func(in *acquireInput) *bool { return &in.try }, parseBool),
	take("shared", func(in *acquireInput) *bool { return &in.shared }, parseBool),
	take("slots", func(in *acquireInput) *uint16 { return &in.slots }, parseSlots),
	take("ticket", func(in *acquireInput) **locks.Ticket { return &in.ticket }, optional(parseTicket)),
	take("owner", func(in *acquireInput) *string { return &in.owner }, parseLabel),
	take("poll", func(in *acquireInput) **time.Duration { return &in.poll }, optional(secondsUpTo(maxPoll))),
}

// attempt is one acquire request on its way through the queue.
type attempt struct {
	server   *Server
	in       acquireInput
	who      *auth.Caller
	from     locks.Origin
	ticket   locks.Ticket
	plain    bool // the client reads a line of text, in which a 202 has no place
	sess     *node.Session
	box      inbox
	ends     time.Time // the wait that the first request asked for; zero: no bound
	software string    // as the request names it
	place    uint32    // in the queue, when the request was read
}

// ending is how the wait for a grant ended.
type ending uint8

const (
	answered ending = iota // the table said its last word
	held                   // the attempt still queues, and was held long enough
	gone                   // the client went away
	stopped                // the server ends all long polls
)

func (s *Server) acquire(w http.ResponseWriter, r *http.Request) {
	in, refusal := readInput(w, r, acquireSchema)
	if refusal != nil {
		s.send(w, r, refusal)
		return
	}
	a := s.newAttempt(r, in)
	reply, how := a.run(r.Context())
	switch {
	case reply.Code != locks.NotAllowed && !a.who.May(auth.Lock, []byte(in.key)): // rights can change during the wait
		if reply.Code == locks.Granted {
			a.undelivered(reply.Token)
		} else {
			a.leave()
		}
		s.send(w, r, s.lostRights(r, in.key))
	case how == answered && reply.Code == locks.Granted && a.missed(r):
		// A client that is gone did not get it. That can only be said before the
		// answer is written: afterwards it may have read it and closed.
		a.undelivered(reply.Token)
		s.send(w, r, hungUp())
	case how == answered && reply.Code == locks.Granted:
		if s.send(w, r, a.granted(&reply)) != nil {
			a.undelivered(reply.Token)
		}
	case how == answered:
		s.send(w, r, s.refuse(r, caller(r), in.key, &reply))
	case how == held && a.plain:
		a.leave()
		s.send(w, r, notGranted(in.key, &reply))
	case how == held:
		if !a.ends.IsZero() {
			s.deadlines.keep(place{in.key, a.ticket}, a.ends, s.grace)
		}
		if s.send(w, r, a.queued()) != nil {
			a.leave()
		}
	case how == gone:
		a.leave()
		s.send(w, r, hungUp())
	default:
		a.leave()
		s.send(w, r, stopping())
	}
}

// missed says whether the client went away before its grant. net/http tells of that by
// the context, but no longer once a byte has come behind the request, a next one's or a
// stray line end: who has waited is looked at again.
func (a *attempt) missed(r *http.Request) bool {
	if r.Context().Err() != nil {
		return true
	}
	c, ok := r.Context().Value(connKey{}).(*admitted)
	return ok && a.place != 0 && closedByClient(c.Conn)
}

// hungUp answers a client that has closed its side of the connection, as nc does
// at the end of its input. Most are gone and read nothing; one that still reads must
// not find net/http's own answer, an empty 200.
func hungUp() *answer {
	return badInput(&inputError{what: "the client closed its side of the connection before the answer: keep it open until then"})
}

func (s *Server) newAttempt(r *http.Request, in acquireInput) *attempt {
	a := &attempt{server: s, in: in, who: caller(r), from: s.source(r, in.owner), plain: wantsPlain(r), box: newInbox(), software: r.UserAgent()}
	if in.wait > 0 {
		a.ends = time.Now().Add(in.wait)
	}
	if in.ticket == nil {
		rand.Read(a.ticket[:]) // never fails
		return a
	}
	a.ticket = *in.ticket
	if ends := s.deadlines.take(place{in.key, a.ticket}); !ends.IsZero() {
		a.ends, a.in.wait = ends, max(time.Until(ends), time.Millisecond)
	}
	return a
}

// given says whether the client knows the attempt's ticket: only then can it come
// back for its place or its grant.
func (a *attempt) given() bool { return a.in.ticket != nil }

// byTable is the hold of a request that the table answers in time.
const byTable = -1

// command makes the attempt's acquire, and says how long to hold the request if
// the table does not answer first.
func (a *attempt) command() (c locks.Command, hold time.Duration) {
	c = locks.Command{
		Op: locks.OpAcquire, Key: []byte(a.in.key), Lease: a.in.lease, Wait: a.in.wait, Slots: a.in.slots, Ticket: a.ticket,
	}
	if a.in.try {
		c.Flags |= locks.Try
	}
	if a.in.shared {
		c.Flags |= locks.Shared
	}
	if a.given() {
		c.Flags |= locks.Retry
	} else {
		c.Flags |= locks.Untold
	}
	switch {
	case a.in.poll != nil:
		return c, *a.in.poll
	case a.given() && a.plain:
		return c, maxPoll
	case a.given():
		return c, defaultPoll
	}
	if c.Wait == 0 || c.Wait > maxPoll {
		c.Wait = maxPoll
	}
	return c, byTable
}

// run sends the acquire to the table and waits for what becomes of it. The
// session is closed when it returns, so that nothing can happen unseen.
func (a *attempt) run(ctx context.Context) (locks.Reply, ending) {
	c, hold := a.command()
	a.sess = a.server.node.OpenFor(a.who, a.from, visitor{a.box, a.software})
	do(a.sess, c)
	reply, how := a.await(ctx, hold)
	if how == held && !a.plain && !a.given() {
		reply, how = a.tell(ctx)
	}
	end(a.sess)
	if how == answered {
		return reply, how
	}
	return a.settle(how)
}

// await waits for the table's last word, but not for longer than it should. That
// the attempt queues is said only once the node has said so: where a standby has to
// acknowledge first, a place that nobody else knows of is no answer yet.
func (a *attempt) await(ctx context.Context, hold time.Duration) (locks.Reply, ending) {
	var over <-chan time.Time
	if hold != byTable {
		timer := time.NewTimer(hold)
		defer timer.Stop()
		over = timer.C
	}
	for late := false; !late || a.place == 0; {
		select {
		case r := <-a.box:
			if r.Code != locks.Queued {
				return r, answered
			}
			a.place = r.Position
		case <-over:
			late = true
		case <-ctx.Done():
			return locks.Reply{}, gone
		case <-a.who.Done():
			return locks.Reply{}, gone
		case <-a.server.polls.Done():
			return locks.Reply{}, stopped
		}
	}
	return locks.Reply{}, held
}

// tell sees to it, before the client is told its ticket, that the place is kept for
// whoever comes with it, on every node.
func (a *attempt) tell(ctx context.Context) (locks.Reply, ending) {
	a.place = 0
	do(a.sess, locks.Command{Op: locks.OpTicketTold, Key: []byte(a.in.key), Ticket: a.ticket})
	return a.await(ctx, 0)
}

// settle looks at what came at the last moment: a last word counts.
func (a *attempt) settle(how ending) (locks.Reply, ending) {
	for {
		select {
		case r := <-a.box:
			if r.Code != locks.Queued {
				return r, answered
			}
			a.place = r.Position
		default:
			return locks.Reply{}, how
		}
	}
}

// undelivered gives back a grant that the client never got. With a ticket that it
// knows it may still come for it, within the grace.
func (a *attempt) undelivered(token locks.Token) {
	if a.given() {
		defer crash()
		a.sess.Undelivered([]byte(a.in.key), token)
		return
	}
	a.server.ask(nil, a.from, locks.Command{Op: locks.OpRelease, Key: []byte(a.in.key), Token: token})
}

// leave takes out of the queue an attempt whose ticket nobody knows; one that
// the client named keeps its place for the grace. Its turn may have come since
// the session was closed.
func (a *attempt) leave() {
	if a.given() {
		return
	}
	cancel := locks.Command{Op: locks.OpCancelTicket, Key: []byte(a.in.key), Ticket: a.ticket}
	r, ok := a.server.ask(nil, a.from, cancel)
	if ok && r.Code == locks.AlreadyGranted {
		a.undelivered(r.Token)
	}
}

type grantedBody struct {
	Status string      `json:"status"`
	Key    string      `json:"key"`
	Token  locks.Token `json:"token"`
	Lease  seconds     `json:"lease"`
	Ticket ticketText  `json:"ticket"`
	Waited seconds     `json:"waited"`
}

func (a *attempt) granted(r *locks.Reply) *answer {
	return ok(grantedBody{"granted", a.in.key, r.Token, seconds(r.Lease), ticketText(a.ticket), seconds(r.Waited)},
		strconv.FormatUint(uint64(r.Token), 10))
}

type queuedBody struct {
	Status       string     `json:"status"`
	Key          string     `json:"key"`
	Ticket       ticketText `json:"ticket"`
	Position     uint32     `json:"position"`
	RepeatWithin seconds    `json:"repeat_within"`
}

func (a *attempt) queued() *answer {
	return &answer{
		status: http.StatusAccepted,
		body:   queuedBody{"queued", a.in.key, ticketText(a.ticket), a.place, seconds(a.server.grace)},
	}
}

// ticketText is a ticket as answers show it: 32 hex digits in lower case.
type ticketText locks.Ticket

// MarshalText writes t in hex.
func (t ticketText) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, t[:]), nil }
