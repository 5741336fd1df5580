package web

import (
	"cmp"
	"net/http"

	"holdfast/internal/locks"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

func (s *Server) release(r *http.Request, in params.Lock) *reply.Response {
	_, refusal := s.execute(r, in.Key, in.Command(locks.OpRelease))
	return cmp.Or(refusal, reply.OK(&reply.Result{Status: "released", Key: in.Key}, "released"))
}

func (s *Server) extend(r *http.Request, in params.Lock) *reply.Response {
	c := in.Command(locks.OpExtend)
	c.Flags = locks.Stay // this request's session must not take the grant over
	result, refusal := s.execute(r, in.Key, c)
	left := reply.Seconds(result.Lease)
	return cmp.Or(refusal, reply.OK(&reply.Result{Status: "extended", Key: in.Key, Lease: result.Lease}, "extended to "+left.String()+" seconds"))
}

func (s *Server) cancel(r *http.Request, in params.Lock) *reply.Response {
	_, refusal := s.execute(r, in.Key, in.Command(locks.OpCancelTicket))
	return cmp.Or(refusal, reply.OK(&reply.Result{Status: "cancelled"}, "cancelled"))
}

// execute runs a command that never queues.
func (s *Server) execute(r *http.Request, key string, c locks.Command) (locks.Reply, *reply.Response) {
	result, ok := s.ask(caller(r), s.source(r, ""), c)
	if !ok {
		return result, reply.Fail(reply.Unavailable, "the node did not respond in time: the outcome is unknown")
	}
	return result, s.refusal(r, key, &result)
}

// refusal is reply.Refusal, with a redirect if another node has become active. The body
// has been read by now, so a node that forwards can only ask for a retry.
func (s *Server) refusal(r *http.Request, key string, result *locks.Reply) *reply.Response {
	if result.Code == locks.Moved && !s.forwards(r) {
		return s.redirect(r, s.active())
	}
	return reply.Refusal(result, key, caller(r), s.maxLease)
}
