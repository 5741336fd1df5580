package link

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
)

// Each combination of secrets either yields a link or is refused and logged, without revealing a
// secret.
func TestSecrets(t *testing.T) {
	const old, wrong = "the one of last year", "somebody else's one"
	for _, tt := range []struct {
		name string
		a, b []string // the dialer's and the acceptor's secrets
		logA []string // the dialer's expected log line; nil if the link should come up
		logB []string
	}{
		{name: "same", a: []string{old}, b: []string{old}},
		{name: "rotation, acceptor knows the new one", a: []string{old}, b: []string{old, testSecret}},
		{name: "rotation, dialler knows the new one", a: []string{old, testSecret}, b: []string{old}},
		{name: "rotation, dialler proves with the new one", a: []string{testSecret, old}, b: []string{old, testSecret}},
		{name: "rotation, acceptor proves with the new one", a: []string{old, testSecret}, b: []string{testSecret, old}},
		{name: "rotation, dialler has dropped the old one", a: []string{testSecret}, b: []string{testSecret, old}},
		{name: "rotation, acceptor has dropped the old one", a: []string{testSecret, old}, b: []string{testSecret}},
		{name: "wrong", a: []string{wrong}, b: []string{testSecret},
			logA: []string{"level=WARN", "refused by the peer", "peer=n1", "401", "does not fit this node's cluster secret"},
			logB: []string{"level=WARN", "peer refused", "peer=n0", "does not fit this node's cluster secret"}},
		{name: "old after the rotation", a: []string{old}, b: []string{testSecret},
			logA: []string{"refused by the peer", "peer=n1", "401"}, logB: []string{"peer refused", "peer=n0"}},
		{name: "a step of the rotation left out", a: []string{old}, b: []string{testSecret, old},
			logA: []string{"peer refused", "peer=n1", "second proof does not fit this node's cluster secret"},
			logB: []string{"refused by the peer", "peer=n0", "second proof does not fit"}},
		{name: "none at the dialler", b: []string{testSecret},
			logA: []string{"peer refused", "no cluster secret is set"}},
		{name: "none at the acceptor", a: []string{testSecret},
			logA: []string{"refused by the peer", "401"}, logB: []string{"peer refused", "does not fit"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemNetwork()
				b := net.startNode(t, 1, 2, withoutDialing, withSecrets(tt.b...))
				a := net.startNode(t, 0, 2, withSecrets(tt.a...))
				synctest.Wait()
				if tt.logA == nil {
					a.owner.expectIgnoringDials(t, "up 1 dialled")
					b.owner.expectIgnoringDials(t, "up 1 accepted")
				} else {
					time.Sleep(time.Second)
					for _, input := range a.owner.takeInputs() {
						if input != "dial 1 rejected" {
							t.Errorf("the dialler was told %q", input)
						}
					}
					for _, input := range b.owner.takeInputs() {
						if !strings.HasPrefix(input, "dial") && tt.name != "a step of the rotation left out" {
							t.Errorf("the acceptor was told %q", input)
						}
					}
					a.expectLog(tt.logA...)
				}
				if tt.logB != nil {
					b.expectLog(tt.logB...)
				}
				for _, x := range []*testNode{a, b} {
					x.stop()
					for _, s := range []string{old, wrong, testSecret} {
						if strings.Contains(x.log.String(), s) {
							t.Errorf("a secret is in the log:\n%s", x.log)
						}
					}
				}
			})
		})
	}
}

// An invalid handshake request is rejected before the upgrade, with the right status and text, and
// creates no link.
func TestInvalidRequestIsRejected(t *testing.T) {
	now := func() int64 { return time.Now().UnixMilli() }
	good := func() []byte { return appendRequest(nil, testSecret, now(), "n0", "n1") }
	alter := func(at int) []byte {
		b := good()
		b[at] ^= 1
		return b
	}
	swapped := func() []byte { // swap the names without updating the MAC
		b := good()
		at := 1 + 8 + nonceBytes
		copy(b[at:], "\x02n1\x02n0")
		return b
	}
	for _, tt := range []struct {
		name   string
		h      func() http.Header
		status int
		text   string
	}{
		{"no proof", func() http.Header { return nil }, 401, "no proof of the cluster secret"},
		{"empty", func() http.Header { return http.Header{handshakeHeader: {""}} }, 401, "is cut off"},
		{"two", func() http.Header { return http.Header{handshakeHeader: {"a", "b"}} }, 401, "appears 2 times"},
		{"not base64", func() http.Header { return http.Header{handshakeHeader: {"%%%"}} }, 401, "illegal base64"},
		{"huge", func() http.Header { return http.Header{handshakeHeader: {strings.Repeat("A", 4000)}} }, 401, "at most"},
		{"cut off", func() http.Header { b := good(); return proofHeader(b[:len(b)-1]) }, 401, "is cut off"},
		{"longer", func() http.Header { return proofHeader(append(good(), 0)) }, 401, "longer than it says"},
		{"other version", func() http.Header { b := good(); b[0] = 9; return proofHeader(b) }, 401, "is of version 9; this node speaks version 1"},
		{"no name", func() http.Header { return proofHeader(appendRequest(nil, testSecret, now(), "", "n1")) }, 401, "empty name"},
		{"wrong secret", func() http.Header { return proofHeader(appendRequest(nil, "wrong", now(), "n0", "n1")) }, 401, "does not fit"},
		{"time altered", func() http.Header { return proofHeader(alter(8)) }, 401, "does not fit"},
		{"nonce altered", func() http.Header { return proofHeader(alter(9)) }, 401, "does not fit"},
		{"name altered", func() http.Header { return proofHeader(alter(1 + 8 + nonceBytes + 1)) }, 401, "does not fit"},
		{"mac altered", func() http.Header { return proofHeader(alter(len(good()) - 1)) }, 401, "does not fit"},
		{"names swapped", func() http.Header { return proofHeader(swapped()) }, 401, "does not fit"},
		{"for another node", func() http.Header { return proofHeader(appendRequest(nil, testSecret, now(), "n0", "n2")) }, 403,
			`that is node "n1", not "n2": correct the address of "n2" in the peers list of "n0"`},
		{"clock behind", func() http.Header {
			return proofHeader(appendRequest(nil, testSecret, now()-3*time.Hour.Milliseconds(), "n0", "n1"))
		},
			403, `the clocks of node "n0" and node "n1" are 3h0m0s apart`},
		{"clock ahead", func() http.Header {
			return proofHeader(appendRequest(nil, testSecret, now()+3*time.Hour.Milliseconds(), "n0", "n1"))
		},
			403, `are 3h0m0s apart`},
		{"clock absurd", func() http.Header { return proofHeader(appendRequest(nil, testSecret, -1<<63, "n0", "n1")) }, 403, "apart"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemNetwork()
				x := net.startNode(t, 1, 3, withoutDialing)
				g, status, text := net.tryUpgrade(t, nodeAddr(1), tt.h())
				if g != nil || status != tt.status || !strings.Contains(text, tt.text) {
					t.Errorf("answered %d %q, want %d with %q", status, text, tt.status, tt.text)
				}
				synctest.Wait()
				x.owner.expectIgnoringDials(t)
				x.expectLog("level=WARN", "peer refused", "remote=")
			})
		})
	}
}

// A plain HTTP request gets 426, even with a valid proof.
func TestPlainHTTPIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.startNode(t, 1, 2, withoutDialing)
		nc, err := net.dial(t.Context(), nodeAddr(1))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		req, _ := http.NewRequest("GET", "http://n1"+Path, nil)
		req.Header = proofHeader(appendRequest(nil, testSecret, time.Now().UnixMilli(), "n0", "n1"))
		resp, err := singleConnClient(nc).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusUpgradeRequired {
			t.Errorf("answered %d", resp.StatusCode)
		}
	})
}

// The handshake accepts clocks 90 minutes apart, leaving the refusal to the machine, which reports
// it on both sides.
func TestClocksWithinBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2, func(c *Config) { c.Wall = func() time.Time { return time.Now().Add(-90 * time.Minute) } })
		synctest.Wait()
		a.owner.expectIgnoringDials(t, "up 1 dialled")
		b.owner.expectIgnoringDials(t, "up 1 accepted")
	})
}

// A replayed handshake is upgraded, but fails at the second proof.
func TestReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		second := computeMAC(testSecret, diallerLabel, g.request.raw, g.response.raw)
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "up 1 accepted")

		again, _, _ := net.tryUpgrade(t, nodeAddr(1), proofHeader(g.request.raw))
		again.write(websocket.MessageBinary, second)
		if got := again.readCloseFrame(); !strings.HasPrefix(got, "1008 the second proof does not fit") {
			t.Errorf("closed with %q", got)
		}
		synctest.Wait()
		x.owner.expectIgnoringDials(t)
		x.expectLog("peer refused", "peer=n0", "second proof")
	})
}

// A proof with the acceptor's label is not accepted from a dialer.
func TestReflection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		g := net.beginHandshake(t, nodeAddr(1), "n0", "n1")
		g.write(websocket.MessageBinary, computeMAC(testSecret, acceptorLabel, g.request.raw, g.response.raw))
		if got := g.readCloseFrame(); !strings.HasPrefix(got, "1008 ") {
			t.Errorf("closed with %q", got)
		}
		synctest.Wait()
		x.owner.expectIgnoringDials(t)
	})
}

// A missing or incomplete second proof times out, and an invalid one closes the connection
// immediately.
func TestInvalidSecondProof(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(g *fakePeer)
		want time.Duration
	}{
		{"nothing", func(*fakePeer) {}, time.Second},
		{"pings", func(g *fakePeer) {
			for range 1000 {
				ctx, cancel := context.WithCancel(context.Background())
				cancel()
				g.ws.Ping(ctx)
			}
		}, 0},
		{"half a frame", func(g *fakePeer) { g.raw.Write([]byte{0x82, 0xa0, 0, 0, 0, 0, 1}) }, time.Second},
		{"text", func(g *fakePeer) {
			g.write(websocket.MessageText, computeMAC(testSecret, diallerLabel, g.request.raw, g.response.raw))
		}, 0},
		{"short", func(g *fakePeer) { g.write(websocket.MessageBinary, []byte{1}) }, 0},
		{"long", func(g *fakePeer) { g.raw.Write([]byte("\x82\xfe\x00\x80\x00\x00\x00\x00" + strings.Repeat("x", 128))) }, 0},
		{"garbage", func(g *fakePeer) { g.raw.Write([]byte("GET / HTTP/1.1\r\n\r\n")) }, 0},
		{"rsv1", func(g *fakePeer) { g.raw.Write([]byte{0xc2, 0x81, 0, 0, 0, 0, 1}) }, 0},
		{"goes away", func(g *fakePeer) { g.raw.Close() }, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemNetwork()
				x := net.startNode(t, 1, 2, withoutDialing)
				g := net.beginHandshake(t, nodeAddr(1), "n0", "n1")
				begin := time.Now()
				go tt.do(g)
				g.readCloseFrame()
				if took := time.Since(begin); took > tt.want {
					t.Errorf("ended after %v, want %v", took, tt.want)
				}
				g.ws.CloseNow()
				synctest.Wait()
				x.owner.expectIgnoringDials(t)
				if n := len(x.transport.handshakes[0]); n != 0 {
					t.Errorf("%d guests are left", n)
				}
			})
		})
	}
}

// Replayed requests hold at most maxPendingHandshakes connections per name, and do not lock out the
// real peer.
func TestOldestHandshakeIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		raw := appendRequest(nil, testSecret, time.Now().UnixMilli(), "n0", "n1")
		var pending []*fakePeer
		for range 3 * maxPendingHandshakes {
			g, _, _ := net.tryUpgrade(t, nodeAddr(1), proofHeader(raw))
			pending = append(pending, g)
			synctest.Wait()
		}
		if n := len(x.transport.handshakes[0]); n != maxPendingHandshakes {
			t.Errorf("%d guests, want %d", n, maxPendingHandshakes)
		}
		for i, g := range pending {
			g.raw.SetReadDeadline(time.Now().Add(time.Nanosecond))
			_, err := g.raw.Read(make([]byte, 1))
			if stays := errors.Is(err, os.ErrDeadlineExceeded); stays != (i >= 2*maxPendingHandshakes) {
				t.Errorf("guest %d of %d: it is here still: %v (%v)", i, len(pending), stays, err)
			}
		}
		net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		for _, g := range pending {
			g.raw.Close()
		}
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "up 1 accepted")
	})
}

// Each peer name has at most maxLinksPerPeer links. Unlisted nodes share a separate quota.
func TestTooManyLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		var want []string
		for i := range maxLinksPerPeer {
			net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
			synctest.Wait()
			want = append(want, "up "+string(rune('1'+i))+" accepted")
		}
		if got := net.connectFakePeer(t, nodeAddr(1), "n0", "n1").readCloseFrame(); got != `1008 4 links to node "n0" stand already` {
			t.Errorf("closed with %q", got)
		}
		net.connectFakePeer(t, nodeAddr(1), "n9", "n1")
		synctest.Wait()
		x.owner.expectIgnoringDials(t, append(want, "up 5 accepted")...)
		x.expectLog("peer refused", "peer=n0", "links to node")
	})
}

// If a peer's address leads back to this node, the machine gets both ends of the link, because only
// it can tell that from a duplicate name.
func TestLinkToSelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 0, 2, func(c *Config) { c.Peers[1].URL = "http://" + nodeAddr(0) })
		synctest.Wait()
		inputs := strings.Join(x.owner.takeInputs(), ", ")
		if !strings.Contains(inputs, "accepted") || !strings.Contains(inputs, "dialled") {
			t.Errorf("told %q", inputs)
		}
		x.expectLog("link up", "peer=n0", "dialled=true")
	})
}

// If a peer's address leads to a third node, that node refuses the link and both sides log it.
func TestWrongNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		c := net.startNode(t, 2, 3, withoutDialing)
		a := net.startNode(t, 0, 3, func(c *Config) { c.Peers[1].URL = "http://" + nodeAddr(2) })
		time.Sleep(10 * time.Millisecond)
		if inputs := a.owner.takeInputs(); !slices.Contains(inputs, "dial 1 rejected") {
			t.Errorf("told %q", inputs)
		}
		a.expectLog("level=WARN", "refused by the peer", "peer=n1", "403", `that is node`, `n2`)
		c.expectLog("level=WARN", "peer refused", "peer=n0", `correct the address of`, `n1`)
	})
}

// The dialer makes no link to a server that is not a cluster node, or not the intended one.
func TestDialerRejectsInvalidAcceptor(t *testing.T) {
	upgrade := func(name string, then func(q, a []byte, ws *websocket.Conn)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			a := appendResponse(nil, name)
			if name != "" {
				w.Header().Set(handshakeHeader, headerEncoding.EncodeToString(a))
			}
			ws, err := websocket.Accept(w, r, nil)
			if err != nil {
				return
			}
			defer ws.CloseNow()
			q, _ := decodeHeader(r.Header.Values(handshakeHeader), maxRequestBytes)
			then(q, a, ws)
			ws.Read(context.Background())
		}
	}
	doNothing := func(_, _ []byte, _ *websocket.Conn) {}
	for _, tt := range []struct {
		name    string
		handler http.HandlerFunc
		log     []string
	}{
		{"any WebSocket server", upgrade("", doNothing), []string{"level=WARN", "peer refused", "Holdfast-Peer appears 0 times"}},
		{"another node", upgrade("n7", doNothing), []string{"level=WARN", "peer refused", "that is node", "n7", "not", "n1"}},
		{"proves nothing", upgrade("n1", func(_, _ []byte, ws *websocket.Conn) { ws.Read(context.Background()) }), []string{"level=DEBUG", "no link", "read the second proof", "timeout"}},
		{"reflects the proof", upgrade("n1", func(_, _ []byte, ws *websocket.Conn) {
			_, mac, _ := ws.Read(context.Background())
			ws.Write(context.Background(), websocket.MessageBinary, mac)
		}), []string{"level=WARN", "peer refused", "second proof does not fit"}},
		{"proves with another nonce", upgrade("n1", func(q, a []byte, ws *websocket.Conn) {
			ws.Read(context.Background())
			ws.Write(context.Background(), websocket.MessageBinary, computeMAC(testSecret, acceptorLabel, q, appendResponse(nil, "n1")))
		}), []string{"level=WARN", "peer refused", "second proof does not fit"}},
		{"wants no link", upgrade("n1", func(_, _ []byte, ws *websocket.Conn) {
			ws.Read(context.Background())
			ws.Close(websocket.StatusPolicyViolation, "not you")
		}), []string{"level=WARN", "refused by the peer", "not you"}},
		{"goes away", upgrade("n1", func(_, _ []byte, ws *websocket.Conn) {
			ws.Read(context.Background())
			ws.Close(websocket.StatusGoingAway, "not now")
		}), []string{"level=DEBUG", "no link", "not now"}},
		{"redirects", func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "http://"+nodeAddr(2)+Path, http.StatusTemporaryRedirect)
		}, []string{"level=WARN", "not the HTTP port of a cluster node", "answered 307"}},
		{"not found", http.NotFound, []string{"level=WARN", "not the HTTP port of a cluster node", "answered 404"}},
		{"a proxy whose node is down", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
			[]string{"level=DEBUG", "no link", "answered 502"}},
		{"an endless answer", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(w, strings.NewReader(strings.Repeat("x", 1<<20)))
		}, []string{"level=WARN", "not the HTTP port of a cluster node", "answered 200"}},
		{"never answers", func(w http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
			[]string{"level=DEBUG", "no link", "timeout"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemNetwork()
				server := &http.Server{Handler: tt.handler}
				ln := net.listen(nodeAddr(1))
				served := make(chan error)
				go func() { served <- server.Serve(ln) }()
				net.listen(nodeAddr(2)) // the redirect target, which must not be dialed
				a := net.startNode(t, 0, 2)
				time.Sleep(1250 * time.Millisecond)
				a.expectLog(append(tt.log, "peer=n1")...)
				for _, input := range a.owner.takeInputs() {
					if want := map[bool]string{true: "dial 1 rejected", false: "dial 1 failed"}[tt.log[0] == "level=WARN"]; input != want {
						t.Errorf("told %q, want %q", input, want)
					}
				}
				if n := net.dialCount(nodeAddr(2)); n > 0 {
					t.Errorf("followed a redirect %d times", n)
				}
				a.stop()
				server.Close()
				<-served
			})
		})
	}
}

// The connection of a rejected request is closed after the response.
func TestRejectedConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.startNode(t, 1, 2, withoutDialing)
		nc, err := net.dial(t.Context(), nodeAddr(1))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		io.WriteString(nc, "GET "+Path+" HTTP/1.1\r\nHost: n1\r\n\r\n")
		all, _ := io.ReadAll(nc)
		if !strings.HasPrefix(string(all), "HTTP/1.1 401 ") {
			t.Errorf("answered %q", all)
		}
	})
}
