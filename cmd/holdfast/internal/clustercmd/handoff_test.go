package clustercmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/internal/base/membership"
)

// A proxy such as nginx may still route to the old node after a switchover, so a standby's view
// must be enough.
func TestHandoffIsConfirmedByAStandby(t *testing.T) {
	standby := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"active":{"name":"n2"},"nodes":[
			{"name":"n1","role":"standby","alive":true,"self":true},{"name":"n2","role":"active","alive":true}]}`)
	}))
	defer standby.Close()
	c := httpapi.New(httpapi.Config{Bases: []*url.URL{{Scheme: "http", Host: standby.Listener.Addr().String()}}})
	defer c.Close()
	if err := awaitActive(t.Context(), c, "n2"); err != nil {
		t.Error(err)
	}
}

func TestSwitchoverTargetAvoidsDrawbacks(t *testing.T) {
	for name, tt := range map[string]struct {
		change      func(n []membership.Peer)
		named, want string
	}{
		"none":          {func([]membership.Peer) {}, "", "n2"},
		"wrong address": {func(n []membership.Peer) { n[2].WrongAddresses = []string{"n2"} }, "", "n3"},
		"named":         {func(n []membership.Peer) { n[0].WrongAddresses = []string{"n2"} }, "n2", "n2"},
		"last choice":   {func(n []membership.Peer) { n[0].WrongAddresses, n[2].Synced = []string{"n2"}, false }, "", "n2"},
		"old report":    {func(n []membership.Peer) { n[3].WrongAddresses = []string{"n2"} }, "", "n2"},
		"slow disk":     {func(n []membership.Peer) { n[1].Disk = "slow" }, "", "n3"},
		"both":          {func(n []membership.Peer) { n[0].WrongAddresses, n[2].Disk = []string{"n2"}, "slow" }, "", "n3"},
	} {
		view := membership.View{Active: &membership.Active{Name: "n1"}, Nodes: []membership.Peer{
			{Name: "n1", Alive: true, Synced: true}, {Name: "n2", Alive: true, Synced: true}, {Name: "n3", Alive: true, Synced: true}, {Name: "n4"},
		}}
		tt.change(view.Nodes)
		if got, err := switchoverTarget(&view, tt.named); err != nil || got.Name != tt.want {
			t.Errorf("%s: chose %+v with the error %v, want %s", name, got, err, tt.want)
		}
	}
}
