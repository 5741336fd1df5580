package native

import (
	"testing"
	"time"

	"holdfast/internal/node"
	"holdfast/wire"
)

// Every close reason has a distinct name.
func TestCloseReasonNames(t *testing.T) {
	seen := map[string]bool{}
	for e := range numCloseReasons {
		if name := e.String(); name == "" || seen[name] {
			t.Errorf("ending %d is called %q", e, name)
		}
		seen[e.String()] = true
	}
}

// The role in the welcome: a node that is shutting down reports active for as long as it is.
func TestWelcomeRole(t *testing.T) {
	for _, c := range []struct {
		role         node.Role
		name, active string
		want         wire.Role
	}{
		{node.Active, "n1", "n1", wire.RoleActive},
		{node.Stopping, "n1", "n1", wire.RoleActive},
		{node.Standby, "n2", "n1", wire.RoleStandby},
		{node.Standby, "n2", "", wire.RoleStandby},
		{node.Stopping, "n2", "n1", wire.RoleStandby},
		{node.Joining, "n3", "n1", wire.RoleJoining},
		{node.Joining, "n3", "", wire.RoleJoining},
	} {
		st := node.Status{Role: c.role, Name: c.name, DefaultLease: time.Second, MaxLease: time.Minute}
		r := welcomeReply(&st, node.ActiveNode{Name: c.active, Native: "10.0.0.1:7620", Here: c.name == c.active}, "holdfastd/1", 7)
		if r.Role != c.want || r.ID != 7 || string(r.Node) != c.name || string(r.ActiveNode) != c.active || string(r.Addr) != "10.0.0.1:7620" {
			t.Errorf("%+v: %v", c, r)
		}
	}
}
