package clustercmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"holdfast/cmd/holdfast/internal/httpapi"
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
