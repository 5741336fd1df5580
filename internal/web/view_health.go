package web

import (
	"net/http"

	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

type healthInput struct{ verbose bool }

var healthSchema = params.Schema[healthInput]{
	params.Optional("verbose", func(in *healthInput) *bool { return &in.verbose }, params.Switch),
}

type healthBody struct {
	Status string        `json:"status"`
	Role   string        `json:"role"`
	Checks []reply.Check `json:"checks,omitempty"`
}

// healthHandler returns a handler that responds 200 if check passes. Reading the status takes the
// node's mutex, so the probe of a deadlocked node times out, as it should.
func (s *Server) healthHandler(check func(*node.Status) reply.Check) func(*http.Request, healthInput) *reply.Response {
	return func(_ *http.Request, in healthInput) *reply.Response {
		st := s.node.Status()
		c := check(&st)
		role := st.Role.String()
		var shown []reply.Check
		if in.verbose {
			shown = []reply.Check{{Name: "serving", OK: true, Detail: "the lock table responds"}, c}
		}
		if c.OK {
			return reply.OK(healthBody{"ok", role, shown}, "ok")
		}
		return reply.FailWith(reply.Unavailable, c.Detail, reply.Extensions{Role: role, Checks: shown})
	}
}

// checkAlive passes on any node that responds, whatever the state of its peers.
func checkAlive(st *node.Status) reply.Check {
	return reply.Check{Name: "alive", OK: true, Detail: describeRole(st)}
}

// checkReady passes on the active node and on a standby that is in sync. If standbys were never
// ready, a rolling update would wait forever.
func checkReady(st *node.Status) reply.Check {
	if st.Problem != "" { // omit the details: this endpoint is unauthenticated
		return reply.Check{Name: "ready", OK: false, Detail: describeRole(st) + " and no node is active: /v1/cluster says why"}
	}
	if st.Role == node.Standby && !st.Synced {
		return reply.Check{Name: "ready", OK: false, Detail: "this node is a standby that is not in sync with an active node"}
	}
	return reply.Check{Name: "ready", OK: st.Role == node.Active || st.Role == node.Standby, Detail: describeRole(st)}
}

func checkRole(want node.Role) func(*node.Status) reply.Check {
	return func(st *node.Status) reply.Check {
		return reply.Check{Name: want.String(), OK: st.Role == want, Detail: describeRole(st)}
	}
}

func describeRole(st *node.Status) string { return "this node is " + st.Role.String() }
