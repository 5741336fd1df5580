package web

import (
	"cmp"
	"fmt"
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// audit tells of what an operator did, or wanted to: in the log and in the feed.
func (s *Server) audit(r *http.Request, did feed.Notice) {
	did.Type, did.Who, did.From = feed.Operator, caller(r).Name(), s.remote(r)
	s.node.Note(did)
	attrs := []any{"event", "operator", "result", did.Result, "remote", did.From, "identity", did.Who}
	for _, one := range [][2]string{{"key", did.Key}, {"to", did.Node}, {"reason", did.Why}} {
		if one[1] != "" {
			attrs = append(attrs, one[0], one[1])
		}
	}
	if did.Token != 0 {
		attrs = append(attrs, "token", uint64(did.Token))
	}
	s.log.Info("operator: "+did.Action, attrs...)
}

func (s *Server) forceRelease(r *http.Request, in params.Lock) *reply.Response {
	return s.asOperator(r, in, locks.OpForce, "force-release", "released")
}

func (s *Server) removeWaiter(r *http.Request, in params.Lock) *reply.Response {
	return s.asOperator(r, in, locks.OpRemoveWaiter, "remove-waiter", "removed")
}

// asOperator runs a command and audits it, whatever its result. done is the status of a success.
func (s *Server) asOperator(r *http.Request, in params.Lock, op locks.Op, action, done string) *reply.Response {
	_, res := s.execute(r, in.Key, in.Command(op))
	result := "moved"
	if res == nil {
		res, result = reply.OK(&reply.Result{Status: done, Key: in.Key}, done), done
	} else if p := res.Problem(); p != nil {
		result = p.Code
	}
	s.audit(r, feed.Notice{Action: action, Key: in.Key, Token: in.Token, Why: in.Reason, Result: result})
	return res
}

type handoffInput struct{ to string }

var handoffSchema = params.Schema[handoffInput]{
	params.Optional("to", func(in *handoffInput) *string { return &in.to }, params.Label),
}

func (s *Server) handoff(r *http.Request, in handoffInput) *reply.Response {
	if c := caller(r); !c.HasAll(auth.Operate) {
		return s.notAllowed(r, c, c.Refusal(auth.Operate, ""), "")
	}
	result := s.handOver(in.to)
	s.audit(r, feed.Notice{Action: "handoff", Node: in.to, Result: cmp.Or(handoffResults[result], reply.Internal)})
	switch result {
	case node.HandoffBegun:
		return &reply.Response{Status: http.StatusAccepted, Body: &reply.Result{Status: "begun"}, Plain: "begun"}
	case node.HandoffNotActive:
		return s.refusal(r, "", &locks.Reply{Code: locks.Moved})
	case node.HandoffNotSynced:
		return reply.Fail(reply.NotSynced, notInSync(in.to))
	case node.HandoffInProgress:
		return reply.Fail(reply.InProgress, "a switchover or another brief pause is in progress: check /v1/cluster and retry")
	case node.HandoffNoSuchNode:
		return reply.Invalid("to", fmt.Sprintf("%q is not another node of this cluster: /v1/cluster lists them", in.to))
	}
	return reply.Fail(reply.Internal, fmt.Sprintf("unexpected switchover result %d", result))
}

// handoffResults are the words for the feed.
var handoffResults = map[node.HandoffResult]string{
	node.HandoffBegun: "begun", node.HandoffNotActive: "moved", node.HandoffNotSynced: reply.NotSynced,
	node.HandoffInProgress: reply.InProgress, node.HandoffNoSuchNode: reply.BadRequest,
}

func notInSync(to string) string {
	if to == "" {
		return "no standby is in sync with this node"
	}
	return fmt.Sprintf("%s is not in sync with this node", to)
}
