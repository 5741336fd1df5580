package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// A browser hides a response without CORS headers, and with it the advice in the refusal.
func TestRefusalOfAnotherClusterHasCORSHeaders(t *testing.T) {
	const app = "https://app.test"
	s := newServer(t, Config{TrustedOrigins: []string{app}}, nil)
	for method, status := range map[string]int{"OPTIONS": 204, "POST": 503} {
		rec := serveRequest(s, method, "/v1/acquire?cluster_id=other&key=k&lease=30", "", "Origin", app, "Access-Control-Request-Method", "POST")
		if rec.Code != status || rec.Header().Get("Access-Control-Allow-Origin") != app {
			t.Errorf("%s: got %d %v, want %d for %s", method, rec.Code, rec.Header(), status, app)
		}
	}
}

// A request with all of its fields in the body is redirected with a query of only the ID.
func TestOwnClusterIDIsRemovedFromTheQuery(t *testing.T) {
	s := newServer(t, Config{}, nil)
	own := clusterIDField + s.node.NodeList().Cluster
	for query, want := range map[string]string{own: "", own + "&key=a%26b": "key=a%26b", "key=k&" + own + "&lease=9": "key=k&lease=9"} {
		got := "no call"
		next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.URL.RawQuery })
		s.checkClusterID(next).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/acquire?"+query, nil))
		if got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
