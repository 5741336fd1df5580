package web

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/ui"
	"holdfast/internal/web/webtest"
)

func (p *pipeServer) dialSocketWith(header http.Header) *websocket.Conn {
	c, _ := webtest.DialSocket(p.t, p.dialPipe, func(o *websocket.DialOptions) { o.HTTPHeader = header })
	p.t.Cleanup(func() { c.CloseNow() })
	return c
}

func expectMessage(t *testing.T, c *websocket.Conn, want string) (messages []string) {
	t.Helper()
	messages, err := webtest.ReadUntil(c, want)
	if err != nil {
		t.Fatalf("want %s, got %q and %v", want, messages, err)
	}
	return messages
}

// However a client authenticates at a standby, the active node knows its identity and owner label.
func TestRelayPassesOnIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, authConfig(), authConfig())
		defer p.shutdown()
		cookie := p.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())
		for key, header := range map[string]http.Header{
			"hello": nil, "header": {"Authorization": {"Bearer s3cret-a"}},
			"cookie": {"Cookie": {cookiePrefix + "7621=" + cookie}, "Origin": {"http://localhost:7621"}},
		} {
			c := p.dialSocketWith(header)
			webtest.Send(t, c, `{"op":"hello","owner":"web-17","auth":%q}`, map[string]string{"hello": "s3cret-a"}[key])
			webtest.Send(t, c, `{"op":"acquire","lease":30,"id":1,"key":%q}`, key)
			expectMessage(t, c, `"status":"granted"`)
			v, _, _ := p.active.server.node.View([]byte(key), 1, 0)
			if len(v.Holders) != 1 || v.Holders[0].Origin != (locks.Origin{Owner: "web-17", Remote: "pipe", Transport: "ws", Identity: "alice"}) {
				t.Errorf("%s: held by %+v", key, v.Holders)
			}
			c.CloseNow()
		}
	})
}

// A watch stays on the standby, while locks, their pushes and their errors come from the active node.
func TestRelayLeavesWatchesLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		c := p.dialSocketWith(nil)
		webtest.Send(t, c, `{"op":"acquire","id":1,"key":"remote","lease":5}`)
		expectMessage(t, c, `"status":"granted"`)
		webtest.Send(t, c, `{"op":"watch","types":["grant"]}`)
		synctest.Wait()
		p.active.newAcquirer()("x", "on-active", 0)
		p.newAcquirer()("x", "on-standby", 0)
		got := strings.Join(expectMessage(t, c, `"push":"lost","key":"remote"`), "\n")
		if !strings.Contains(got, "on-standby") || strings.Contains(got, "on-active") {
			t.Errorf("got %s", got)
		}
		webtest.Send(t, c, `{"op":"acquire","lease":30,"id":2,"key":"k"}`)
		webtest.Send(t, c, `not JSON`)
		if got, err := webtest.ReadUntil(c, ""); websocket.CloseStatus(err) != websocket.StatusPolicyViolation || len(got) != 1 {
			t.Errorf("got %q, then %v; want the grant, then 1008", got, err)
		}
	})
}

// A pong proves that a bound lock is alive, so a standby must not send one for a frozen active node.
func TestRelayPassesOnPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{MessageRate: 1})
		defer p.shutdown()
		c := p.dialSocketWith(nil)
		webtest.Send(t, c, `{"op":"acquire","lease":30,"id":1,"key":"k","bound":true}`)
		expectMessage(t, c, `"status":"granted"`)
		start := time.Now()
		webtest.Send(t, c, `{"op":"ping","id":2}`)
		if expectMessage(t, c, `"status":"pong"`); time.Since(start) != time.Second {
			t.Errorf("the pong came after %v, but the active node delays each message by a second", time.Since(start))
		}
		c.CloseNow()
	})
}

func TestRelayEndsBothSidesTogether(t *testing.T) {
	for name, c := range map[string]struct {
		end       func(p *forwardingPair, client *websocket.Conn)
		closeCode websocket.StatusCode
	}{
		"the client disconnects":  {func(_ *forwardingPair, client *websocket.Conn) { client.CloseNow() }, -1},
		"the standby stops":       {func(p *forwardingPair, _ *websocket.Conn) { go p.server.webSockets.Shutdown(p.t.Context()) }, 1001},
		"the active node stops":   {func(p *forwardingPair, _ *websocket.Conn) { go p.active.server.webSockets.Shutdown(p.t.Context()) }, 1001},
		"the active node is lost": {func(*forwardingPair, *websocket.Conn) {}, 4307},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newForwardingPair(t, Config{}, Config{})
				defer p.shutdown()
				p.active.newAcquirer()("holder", "k", 0)
				p.server.members = func() []node.Member { return []node.Member{{Name: "n2", Alive: c.closeCode != 4307}} }
				client := p.dialSocketWith(nil)
				webtest.Send(t, client, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
				expectMessage(t, client, `"push":"position"`)
				c.end(p, client)
				got, err := webtest.ReadUntil(client, "")
				if websocket.CloseStatus(err) != c.closeCode || (c.closeCode == 4307) != (fmt.Sprint(got) == `[{"push":"moved","active":null}]`) {
					t.Errorf("got %q, then %v", got, err)
				}
				if n := p.active.waiterCount(); n != 0 {
					t.Errorf("%d waiters are left", n)
				}
			})
		})
	}
}

// A browser that signed in over HTTPS can act at a standby whose peers speak plain HTTP.
func TestDashboardActionsAreForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := func() Config { return Config{Auth: guardWithTokens(lockerTokens), UI: ui.Config{Mode: ui.Full}} }
		p := newForwardingPair(t, cfg(), cfg())
		defer p.shutdown()
		p.active.server.httpServer.Handler = p.active.server.Handler() // the OpenAPI check does not cover the dashboard
		p.active.newAcquirer()("holder", "k", 0)
		v, _, _ := p.active.server.node.View([]byte("k"), 1, 0)
		token := fmt.Sprint(uint64(v.Holders[0].Token))
		request := func(method, target, origin string, wantStatus int, wantText string) {
			t.Helper()
			r := httptest.NewRequest(method, "https://locks.example"+target, nil)
			if method == http.MethodPost {
				r = httptest.NewRequest(method, "https://locks.example"+target, strings.NewReader("key=k&typed=k&reason=stuck&token="+token))
			}
			r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
			r.AddCookie(&http.Cookie{Name: p.server.cookieName(r), Value: p.server.newCookieValue(auth.IDOf([]byte("s3cret-a")), time.Now())})
			w := httptest.NewRecorder()
			if p.server.Handler().ServeHTTP(w, r); w.Code != wantStatus || !strings.Contains(w.Body.String(), wantText) {
				t.Fatalf("%s %s: %d, want %d and %q in:\n%s", method, target, w.Code, wantStatus, wantText, w.Body)
			}
		}
		request("GET", "/ui/force?key=k&token="+token, "", 200, `value="`+token+`"`)
		request("POST", "/ui/force", "https://foreign.example", 403, "foreign-origin")
		if p.active.holderCount("k") != 1 {
			t.Fatal("a foreign page has released the lock")
		}
		request("POST", "/ui/force", "https://locks.example", 303, "")
		if p.active.holderCount("k") != 0 {
			t.Error("the lock is still held")
		}
	})
}

// A relay passes on the largest response: the most holders, with texts that JSON has to escape.
func TestRelayPassesOnLargeResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		c := p.dialSocketWith(nil)
		defer c.CloseNow()
		c.SetReadLimit(-1)
		owner, value := strings.Repeat("<", 255), strings.Repeat(`\u0001`, locks.MaxValueLength)
		for id := 1; id <= 1001; id++ {
			webtest.Send(t, c, `{"op":"acquire","lease":30,"id":%d,"key":"k","slots":2000,"owner":"%s","value":"%s"}`, id, owner, value)
			expectMessage(t, c, `"status":"granted"`)
		}
		webtest.Send(t, c, `{"op":"holders","id":2000,"key":"k"}`)
		if got := expectMessage(t, c, `"holders_total":1001`); len(got[0]) < 1000*len(value) {
			t.Errorf("the response has only %d bytes", len(got[0]))
		}
	})
}

// A relay that stalls can pass on an acquire after its client has repeated it elsewhere and released
// the lock. The end of the connection follows, and the key must not stay held. A client that reuses
// its ticket stays connected, and keeps its grant.
func TestLateAcquire(t *testing.T) {
	const ticket = "00112233445566778899aabbccddeeff"
	const target = "/v1/acquire?key=k&lease=600&ticket=" + ticket
	// Each route sends the acquire, and reads whatever arrives, as a relay does.
	for route, send := range map[string]func(p *pipeServer) (disconnect func() error){
		"HTTP": func(p *pipeServer) func() error {
			a, b := p.dial(postRequest(target)), p.dial(postRequest(target)) // two polls can be stuck in one relay
			go io.Copy(io.Discard, a.Conn)
			go io.Copy(io.Discard, b.Conn)
			return func() error { return errors.Join(a.Close(), b.Close()) }
		},
		"WebSocket": func(p *pipeServer) func() error {
			a, b := p.dialSocketWith(nil), p.dialSocketWith(nil)
			for _, c := range []*websocket.Conn{a, b} {
				webtest.Send(p.t, c, `{"op":"acquire","id":1,"key":"k","lease":600,"ticket":%q}`, ticket)
				go webtest.ReadUntil(c, "")
			}
			return func() error { return errors.Join(a.CloseNow(), b.CloseNow()) }
		},
	} {
		for _, forwarded := range []bool{false, true} {
			for connected, wantHolders := range map[time.Duration]int{100 * time.Millisecond: 0, time.Second: 1} {
				t.Run(fmt.Sprintf("%s, forwarded %v, connected for %v", route, forwarded, connected), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						p := newForwardingPair(t, Config{}, Config{})
						defer p.shutdown()
						c := p.active.dial(postRequest(target))
						defer c.Close()
						p.wantResponse(c, `"status":"granted"`)
						v, _, _ := p.active.server.node.View([]byte("k"), 1, 0)
						io.WriteString(c, postRequest(fmt.Sprintf("/v1/release?key=k&token=%d", v.Holders[0].Token)))
						p.wantResponse(c, `"status":"released"`)

						disconnect := send(map[bool]*pipeServer{false: p.active, true: p.pipeServer}[forwarded])
						time.Sleep(connected)
						disconnect()
						time.Sleep(p.active.server.reattachGrace + time.Millisecond)
						if got := p.active.holderCount("k"); got != wantHolders {
							t.Errorf("the key has %d holders, want %d", got, wantHolders)
						}
					})
				})
			}
		}
	}
}

// As without the delay, the grant comes first, so a client that reads "no-such-ticket" knows that
// nothing more will follow.
func TestCancelOfADelayedGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		c := p.active.dialSocketWith(nil)
		defer c.CloseNow()
		const acquire = `{"op":"acquire","id":1,"key":"k","lease":10,"ticket":"00112233445566778899aabbccddeeff"}`
		webtest.Send(t, c, acquire)
		webtest.ReadUntil(c, "granted")
		time.Sleep(11 * time.Second)

		webtest.Send(t, c, acquire)
		webtest.Send(t, c, `{"op":"cancel","id":2,"target":1}`)
		if got, err := webtest.ReadUntil(c, "no-such-ticket"); err != nil || !strings.Contains(strings.Join(got, ""), `"granted"`) {
			t.Errorf("got %v, %v", got, err)
		}

		// If the withheld grant is lost, the acquire is queued, and the cancel has an effect.
		time.Sleep(11 * time.Second)
		webtest.Send(t, c, acquire)
		webtest.Send(t, c, `{"op":"cancel","id":3,"target":1}`)
		time.Sleep(100 * time.Millisecond)
		v, _, _ := p.active.server.node.View([]byte("k"), 1, 0)
		webtest.Send(t, c, `{"op":"release","id":4,"key":"k","token":%d}`, v.Holders[0].Token)
		webtest.Send(t, c, `{"op":"acquire","lease":30,"id":5,"key":"k"}`)
		if got, err := webtest.ReadUntil(c, `"status":"cancelled"`); err != nil {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

// The delay of a reused ticket's grant does not let a later request overtake it.
func TestReusedTicketKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForwardingPair(t, Config{}, Config{})
		defer p.shutdown()
		const target = "/v1/acquire?key=k&lease=10&ticket=00112233445566778899aabbccddeeff"
		c := p.active.dial(postRequest(target))
		defer c.Close()
		p.wantResponse(c, `"status":"granted"`)
		time.Sleep(11 * time.Second)

		io.WriteString(c, postRequest(target))
		time.Sleep(80 * time.Millisecond)
		later := p.active.dial(postRequest("/v1/acquire?lease=30&key=k&try=true"))
		defer later.Close()
		p.wantResponse(later, `"reason":"held"`)
		p.wantResponse(c, `"status":"granted"`)
	})
}
