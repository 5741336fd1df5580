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

// inbox takes the replies to one session's commands. A session of this package
// has at most one acquire and one other command under way, so two slots are
// enough: Push never waits.
type inbox chan locks.Reply

func newInbox() inbox { return make(inbox, 2) }

// Push keeps r, but for its key, which the handler knows.
func (b inbox) Push(r *locks.Reply) {
	if r.Op == 0 {
		return // advice about a grant: nobody listens once the request is answered
	}
	kept := *r
	kept.Key = nil
	select {
	case b <- kept:
	default:
		panic(fmt.Sprintf("web: a third reply on one request's session: %v to %v", r.Code, r.Op))
	}
}

// Flush does nothing: the handler takes the replies itself.
func (b inbox) Flush() {}

// visitor is an inbox that tells whose it is, for people who look.
type visitor struct {
	inbox
	software string
}

// Report tells of the client: a request that is open waits for its answer.
func (v visitor) Report() node.ClientReport {
	return node.ClientReport{Software: v.software, Pending: 1}
}

// source says where r comes from.
func (s *Server) source(r *http.Request, owner string) locks.Origin {
	return locks.Origin{Owner: owner, Remote: s.remote(r), Transport: "http", Identity: caller(r).Name()}
}

// answerTimeout bounds the wait for a reply that the node owes at once.
const answerTimeout = 5 * time.Second

// ask runs one command that does not queue, on a session of its own. It is judged
// by who's rights; nil is this package itself. ok is false where no answer came:
// whether the command was done is not known then. The answer is waited for even if
// the client has closed its side of the connection: it may still read.
func (s *Server) ask(who *auth.Caller, from locks.Origin, c locks.Command) (r locks.Reply, ok bool) {
	box := newInbox()
	sess := s.node.OpenFor(who, from, box)
	defer end(sess)
	do(sess, c)
	if len(box) > 0 { // the usual case needs no timer
		return <-box, true
	}
	select {
	case r = <-box:
		return r, true
	case <-time.After(answerTimeout):
		return r, false
	}
}

// do runs one command.
func do(sess *node.Session, c locks.Command) {
	defer fatal.OnPanic()
	sess.Do([]locks.Command{c})
}

// end closes a session.
func end(sess *node.Session) {
	defer fatal.OnPanic()
	sess.Close()
}
