package web

import (
	"fmt"
	"net/http"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/fatal"
)

// replyInbox receives the replies of one request's session. Such a session has at most one acquire
// and one other command in flight, so two slots are enough and Push never blocks.
type replyInbox chan locks.Reply

func newInbox() replyInbox { return make(replyInbox, 2) }

// Push stores a copy of r without its key, which the handler already knows.
func (b replyInbox) Push(r *locks.Reply) {
	if r.Op == 0 {
		return // an unsolicited notice about a grant, which HTTP cannot deliver
	}
	kept := *r
	kept.Key = nil
	select {
	case b <- kept:
	default:
		panic(fmt.Sprintf("web: a third reply on one request's session: %v to %v", r.Code, r.Op))
	}
}

// inboxWithUserAgent is a replyInbox that also describes its client, for the dashboard's list of
// clients.
type inboxWithUserAgent struct {
	replyInbox
	userAgent string
}

// Report describes the client. An open request always counts as one pending acquire.
func (b inboxWithUserAgent) Report() node.ClientReport {
	return node.ClientReport{Software: b.userAgent, Pending: 1}
}

// lockOrigin returns the origin that the table records for r's commands.
func (s *Server) lockOrigin(r *http.Request, owner string) locks.Origin {
	return locks.Origin{Owner: owner, Remote: s.clientAddr(r), Transport: "http", Identity: callerOf(r).Name()}
}

// replyTimeout limits the wait for the reply to a non-queueing command.
const replyTimeout = 5 * time.Second

// runCommand runs one non-queueing command on a new session, with caller's rights; nil means all
// rights. If no reply arrives in time, ok is false and the outcome is unknown. It waits even if the
// client has half-closed the connection, because the client may still read.
func (s *Server) runCommand(caller *auth.Caller, from locks.Origin, c locks.Command) (r locks.Reply, ok bool) {
	box := newInbox()
	sess := s.node.OpenFor(caller, from, box)
	defer closeSession(sess)
	submitCommand(sess, c)
	if len(box) > 0 { // fast path: no timer if the reply is already there
		return <-box, true
	}
	select {
	case r = <-box:
		return r, true
	case <-time.After(s.cfg.atDistance(replyTimeout)):
		return r, false
	}
}

// submitCommand passes one command to the node. A panic in the node ends the process.
func submitCommand(sess *node.Session, c locks.Command) {
	defer fatal.OnPanic()
	sess.Do([]locks.Command{c})
}

// closeSession closes sess. A panic in the node ends the process.
func closeSession(sess *node.Session) {
	defer fatal.OnPanic()
	sess.Close()
}
