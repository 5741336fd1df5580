package web

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"

	"holdfast/internal/node"
)

// A redirecting standby still forwards CORS requests: a browser would follow a redirect with
// "Origin: null", and the page could not read the response.
func TestRedirectingStandbyForwardsForTrustedOrigins(t *testing.T) {
	const app = "https://app.test"
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{TrustedOrigins: []string{app}}
		p := newForwardingPair(t, cfg, cfg)
		defer p.shutdown()
		p.server.cfg.Standby = Redirect
		for _, request := range []string{"POST /v1/acquire?lease=30&key=k", "GET /v1/lock?key=k", "HEAD /v1/lock?key=k"} {
			method, target, _ := strings.Cut(request, " ")
			if got := serveRequest(p.server, method, target, "").Code; got != http.StatusTemporaryRedirect {
				t.Errorf("%s without an origin: status %d", request, got)
			}
			rec := serveRequest(p.server, method, target, "", "Origin", app)
			if rec.Code != http.StatusOK || rec.Header().Get("Access-Control-Allow-Origin") != app {
				t.Errorf("%s from a trusted origin: %d %v", request, rec.Code, rec.Header())
			}
		}
	})
}

func TestWebSocketIsMovedToTheBasePathOfTheActiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{BasePath: "/locks"})
		defer p.shutdown()
		p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which does not support a base path
		p.server.activeNode = func() node.ActiveNode {
			return node.ActiveNode{Name: "n2", Native: "n2:7620", HTTP: []string{"http://n2:7621"}}
		}
		transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dialPipe() }}
		defer transport.CloseIdleConnections()
		ws, _, err := websocket.Dial(t.Context(), "ws://localhost:7621/locks/v1/ws",
			&websocket.DialOptions{Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		defer ws.CloseNow()
		p.server.node.BeginLeave()
		if err := ws.Write(t.Context(), websocket.MessageText, []byte(`{"op":"acquire","lease":30,"id":1,"key":"k"}`)); err != nil {
			t.Fatal(err)
		}
		if _, got, err := ws.Read(t.Context()); err != nil || !strings.Contains(string(got), `"http":"http://n2:7621/locks"`) {
			t.Errorf("got %s, error %v", got, err)
		}
	})
}
