package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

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
