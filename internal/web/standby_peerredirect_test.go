package web

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/internal/web/webtest"
)

// A node sends a client's credentials and its own signature only to a peer's address in the peers
// list. It follows no redirect from there, as from a proxy that has a login page.
func TestNoRedirectIsFollowedFromAPeer(t *testing.T) {
	for path, use := range map[string]func(p *forwardingPair, cookie string){
		"/v1/lock": func(p *forwardingPair, cookie string) {
			p.requestAndExpect(requestWithCookie("GET", "/v1/lock", cookie), "307 ")
		},
		logoutPath: func(p *forwardingPair, cookie string) {
			p.requestAndExpect(requestWithCookie("POST", logoutPath, cookie), "303 ")
		},
		"/v1/ws": func(p *forwardingPair, cookie string) {
			c := p.dialSocketWith(http.Header{"Cookie": {cookiePrefix + "7621=" + cookie}})
			webtest.Send(p.t, c, `{"op":"holders","id":1,"key":"k"}`)
			expectMessage(p.t, c, `"id":1`)
			c.CloseNow()
		},
		tunnelPath: func(p *forwardingPair, _ string) {
			if tunnel := p.server.DialActiveTunnel("192.0.2.1:1"); tunnel != nil {
				tunnel.Close()
				p.t.Error("the tunnel is open")
			}
		},
	} {
		t.Run(path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newForwardingPair(t, Config{Auth: guardWithTokens(readerTokens)}, Config{})
				defer p.shutdown()
				p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which knows no such responses
				p.server.members = func() []node.Member {
					return []node.Member{{Name: "n2", Alive: true, HTTP: []string{"http://advertised:7621"}}}
				}
				var paths []string
				p.active.server.httpServer.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if paths = append(paths, r.URL.Path); len(paths) == 1 {
						http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
					}
				})
				use(p, p.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now()))
				if synctest.Wait(); !slices.Equal(paths, []string{path}) {
					t.Errorf("the peer got requests for %q", paths)
				}
			})
		})
	}
}

// Go exempts loopback addresses from HTTP_PROXY, so no test with sockets would notice its use.
func TestForwardingUsesNoProxy(t *testing.T) {
	if newServer(t, Config{}, nil).forwardTransport.Proxy != nil {
		t.Error("the transport has a proxy")
	}
}
