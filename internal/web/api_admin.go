package web

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// audit records an operator action, successful or not, in the log and the event feed.
func (s *Server) audit(r *http.Request, notice feed.Notice) {
	notice.Type = feed.Operator
	notice.Who = callerOf(r).Name()
	notice.From = s.clientAddr(r)
	s.node.Note(notice)
	attrs := []any{"event", "operator", "result", notice.Result, "remote", notice.From, "identity", notice.Who}
	for _, attr := range [][2]string{{"key", notice.Key}, {"to", notice.Node}, {"reason", notice.Why}} {
		if attr[1] != "" {
			attrs = append(attrs, attr[0], attr[1])
		}
	}
	if notice.Token != 0 {
		attrs = append(attrs, "token", uint64(notice.Token))
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "operator: "+notice.Action, 0)
	line.Add(attrs...)
	s.cfg.LogAction(line)
}

func (s *Server) forceRelease(r *http.Request, in params.Lock) *reply.Response {
	return s.runOperatorCommand(r, in, locks.OpForce, "force-release", "released")
}

func (s *Server) removeWaiter(r *http.Request, in params.Lock) *reply.Response {
	return s.runOperatorCommand(r, in, locks.OpRemoveWaiter, "remove-waiter", "removed")
}

// runOperatorCommand runs a command and audits it, whatever its result. successStatus is the status
// to report on success.
func (s *Server) runOperatorCommand(r *http.Request, in params.Lock, op locks.Op, action, successStatus string) *reply.Response {
	got, res := s.runForRequest(r, in.Key, in.Command(op))
	if got.InDoubt { // at the next active node, the same request could be refused because it has taken effect
		res = outcomeUnknownResponse()
	}
	result := "moved"
	if res == nil {
		res, result = reply.OK(&reply.Result{Status: successStatus, Key: in.Key}, successStatus), successStatus
	} else if p := res.Problem(); p != nil {
		result = p.Code
	}
	s.audit(r, feed.Notice{Action: action, Key: in.Key, Token: in.Token, Why: in.Reason, Result: result})
	return res
}

func outcomeUnknownResponse() *reply.Response {
	return reply.Fail(reply.Unavailable, "the node stopped serving before it could confirm the change: the outcome is unknown")
}

type handoffInput struct{ to string }

var handoffSchema = params.Schema[handoffInput]{
	params.Optional("to", func(in *handoffInput) *string { return &in.to }, params.Label),
}

func (s *Server) handleHandoff(r *http.Request, in handoffInput) *reply.Response {
	if c := callerOf(r); !c.HasAll(auth.Operate) {
		return s.rejectForbidden(r, c, c.Refusal(auth.Operate, ""), "")
	}
	result := s.startSwitchover(in.to)
	s.audit(r, feed.Notice{Action: "handoff", Node: in.to, Result: cmp.Or(switchoverResults[result], reply.Internal)})
	switch result {
	case node.SwitchoverBegun:
		return &reply.Response{Status: http.StatusAccepted, Body: &reply.Result{Status: "begun"}, Plain: "begun"}
	case node.SwitchoverNotActive:
		return s.movedResponse(r)
	case node.SwitchoverNotSynced:
		return reply.Fail(reply.NotSynced, notInSyncMessage(in.to))
	case node.SwitchoverInProgress:
		return reply.Fail(reply.InProgress, "a switchover or another brief pause is in progress: check /v1/cluster and retry")
	case node.SwitchoverNoSuchNode:
		return reply.Invalid("to", fmt.Sprintf("%q is not another node of this cluster: /v1/cluster lists them", in.to))
	}
	return reply.Fail(reply.Internal, fmt.Sprintf("unexpected switchover result %d", result))
}

// switchoverResults maps each switchover result to its name in the audit record.
var switchoverResults = map[node.SwitchoverResult]string{
	node.SwitchoverBegun: "begun", node.SwitchoverNotActive: "moved", node.SwitchoverNotSynced: reply.NotSynced,
	node.SwitchoverInProgress: reply.InProgress, node.SwitchoverNoSuchNode: reply.BadRequest,
}

func notInSyncMessage(to string) string {
	if to == "" {
		return "no standby is in sync with this node"
	}
	return fmt.Sprintf("%s is not in sync with this node", to)
}

type memberInput struct{ name string }

var memberSchema = params.Schema[memberInput]{
	params.Required("name", func(in *memberInput) *string { return &in.name }, params.Label),
}

func (s *Server) removeMember(r *http.Request, in memberInput) *reply.Response {
	if c := callerOf(r); !c.HasAll(auth.Operate) {
		return s.rejectForbidden(r, c, c.Refusal(auth.Operate, ""), "")
	}
	res, result := reply.OK(&reply.Result{Status: "removed"}, "removed"), "removed"
	switch err := s.node.RemoveMember(r.Context(), in.name); {
	case err == nil:
	case errors.Is(err, node.ErrNotActive) || r.Context().Err() != nil:
		res, result = s.movedResponse(r), "moved"
	case errors.Is(err, node.ErrNoMember):
		res, result = reply.Invalid("name", err.Error()), reply.BadRequest
	default:
		res, result = reply.Fail(reply.NotRemovable, err.Error()), reply.NotRemovable
	}
	s.audit(r, feed.Notice{Action: "remove-member", Node: in.name, Result: result})
	return res
}
