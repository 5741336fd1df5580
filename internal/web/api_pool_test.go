package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

func TestAJobDisablesOnlyItsOwnResource(t *testing.T) {
	s := newServer(t, Config{Auth: auth.NewGuard([]auth.Token{tokenFor("job", auth.Lock)})}, nil)
	s.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAddResources, Key: []byte("lab"), Resources: []string{"mine", "other"}})
	for _, step := range []struct {
		target string
		want   int
	}{
		{"/v1/acquire?key=lab&resource=mine&lease=30", http.StatusOK},
		{"/v1/disable?key=lab&resource=other&reason=r", http.StatusForbidden},
		{"/v1/disable?key=lab&resource=mine&reason=secret", http.StatusOK},
		{"/v1/acquire?key=lab&resource=mine&lease=30&try=1", http.StatusConflict},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "http://localhost"+step.target, nil)
		r.Header.Set("X-Holdfast-Auth", secretOf("job"))
		s.Handler().ServeHTTP(w, r)
		if w.Code != step.want || strings.Contains(w.Body.String(), "secret") { // it may not read the reason
			t.Errorf("%s: %d %s", step.target, w.Code, w.Body)
		}
	}
}

func TestTheLongestListFitsOneRequest(t *testing.T) {
	s := newServer(t, Config{}, nil)
	var names []string
	for i := range locks.MaxResources {
		names = append(names, fmt.Sprintf("%04d%s", i, strings.Repeat("<", locks.MaxResourceLength-4)))
	}
	body := strings.ReplaceAll(string(reply.JSON(map[string]any{"key": "lab", "resources": names})), "<", `\u003c`)
	for path, want := range map[string]int{"/v1/pool/add": http.StatusOK, "/v1/enable": http.StatusRequestEntityTooLarge} {
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, httptest.NewRequest("POST", "http://localhost"+path, strings.NewReader(body)))
		if w.Code != want {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
