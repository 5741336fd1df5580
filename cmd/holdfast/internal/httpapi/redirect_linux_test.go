package httpapi

import (
	"net/http"
	"strings"
	"testing"
)

// A redirect is followed, with the auth token, only to another port of a configured host or to a
// node that the cluster lists.
func TestRedirects(t *testing.T) {
	granted := func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, `{"key":"job"}`) }
	for name, c := range map[string]struct {
		ip      string // IP of the redirect target
		listed  bool
		follows bool
	}{
		"other port":     {"127.0.0.1", false, true},
		"listed node":    {"127.0.0.2", true, true},
		"somebody's own": {"127.0.0.3", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			target := startFakeNode(t, c.ip, granted)
			listed := "http://127.0.0.9:1"
			if c.listed {
				listed = target.URL
			}
			first := startFakeNode(t, "127.0.0.1", redirectingHandler(func() string { return target.URL }, func() string { return listed }))
			var got struct{ Key string }
			err := newTestClient(t, 0, first.URL).Post(t.Context(), "/v1/admin/handoff", map[string]string{"to": "n2"}, &got)
			requests, tokens := target.recorded()
			if c.follows && (err != nil || got.Key != "job" || requests != "GET /v1/discovery, POST /v1/admin/handoff" || tokens != "secret, secret") {
				t.Errorf("%v; asked %q with %q", err, requests, tokens)
			}
			if !c.follows && (err == nil || !strings.Contains(err.Error(), "redirects to "+target.URL+": not followed") || requests != "") {
				t.Errorf("%v; asked %q with %q", err, requests, tokens)
			}
		})
	}
}
