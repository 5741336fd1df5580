package web

import (
	"encoding/json"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast/internal/node"
)

// /v1/cluster on a standby lists the active node, the standby itself, a node never seen, and a node
// whose link is rejected.
func TestClusterView(t *testing.T) {
	s := newServer(t, Config{}, nil)
	s.activeNode = func() node.ActiveNode {
		return node.ActiveNode{Name: "n0", Native: "n0:7620", HTTP: []string{"http://n0:7621"}, FailbackSuspended: true}
	}
	s.members = func() []node.Member {
		return []node.Member{
			{Name: "n0", Alive: true, Role: node.Active, Native: "n0:7620", HTTP: []string{"http://n0:7621"}, Epoch: 8, Seq: 7, Synced: true,
				Since: tokenClockStart.In(time.FixedZone("", 3600)), Reason: "the only one alive"},
			{Rank: 1, Name: "n1", Self: true, Alive: true, Role: node.Standby, Epoch: 8, Seq: 5, Behind: 2, Lag: 1500 * time.Millisecond,
				Version: "v0.2.0", Disk: node.DiskSlow},
			{Rank: 2, Name: "n2"},
			{Rank: 3, Name: "n3", Role: node.Stopping, Refused: "the clocks are two hours apart"},
		}
	}
	send := func(accept string) string {
		r := httptest.NewRequest("GET", "http://localhost/v1/cluster", nil)
		r.Header.Set("Accept", accept)
		rec := httptest.NewRecorder()
		openAPIContract.Handler(t, s.Handler()).ServeHTTP(rec, r)
		return rec.Body.String()
	}
	const want = `{"active":{"name":"n0","addresses":{"native":"n0:7620","http":["http://n0:7621"]}},"take_back_off":true,` +
		`"cluster_version":{"in_force":5,"latest":5,"held_back_by":[]},"trouble":null,"nodes":[` +
		`{"rank":0,"name":"n0","self":false,"alive":true,"addresses":{"native":"n0:7620","http":["http://n0:7621"]},` +
		`"epoch":8,"seq":7,"synced":true,"behind":0,"lag":0,"since":"2026-01-01T00:00:00Z","reason":"the only one alive","role":"active","refused":null},` +
		`{"rank":1,"name":"n1","self":true,"alive":true,"addresses":{"native":"","http":[]},` +
		`"epoch":8,"seq":5,"synced":false,"behind":2,"lag":1.5,"since":null,"reason":"","version":"v0.2.0","disk":"slow","role":"standby","refused":null},` +
		`{"rank":2,"name":"n2","self":false,"alive":false,"addresses":{"native":"","http":[]},` +
		`"epoch":0,"seq":0,"synced":false,"behind":0,"lag":0,"since":null,"reason":"","role":null,"refused":null},` +
		`{"rank":3,"name":"n3","self":false,"alive":false,"addresses":{"native":"","http":[]},` +
		`"epoch":0,"seq":0,"synced":false,"behind":0,"lag":0,"since":null,"reason":"","role":null,"refused":"the clocks are two hours apart"}]}` + "\n"
	if got := send("application/json"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got, want := send("text/plain"), "n0 active, n1 standby, n2 not heard, n3 not heard\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.activeNode = func() node.ActiveNode { return node.ActiveNode{} }
	var body struct{ Active *struct{} }
	if err := json.Unmarshal([]byte(send("application/json")), &body); err != nil || body.Active != nil {
		t.Errorf("without an active: %v, %v", body, err)
	}
}
