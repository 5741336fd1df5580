package web

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/go-chi/chi/v5"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/native"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/test/memnet"
	"holdfast/internal/web/ui"
	"holdfast/internal/web/ws"
	"holdfast/wire"
)

// testCallers are the clients of TestEveryDenialIsReported. None of them owns the key "k".
var testCallers = []string{"none", "wrong", "locker", "reader", "tenant"}

// Space-separated sets of testCallers that a request must reject.
const (
	unauthenticatedCallers = "none wrong"
	nonReaders             = unauthenticatedCallers + " locker"
	nonReadersOfKey        = nonReaders + " tenant"
	allCallers             = nonReadersOfKey + " reader"
)

// denialCase is a request for the key "k" and the callers that must be rejected. TOKEN and TICKET
// in input are replaced with the holder's.
type denialCase struct{ input, deniedCallers string }

// routeDenials has the cases for every route of the router. GET implies HEAD.
var routeDenials = map[string][]denialCase{
	"GET /livez": {{}}, "GET /readyz": {{}}, "GET /healthz": {{}}, "GET /active": {{}}, "GET /standby": {{}}, "GET /v1/version": {{}},
	"GET /v1/openapi.json": {{}}, "GET /problems/{code}": {{}}, "GET /static/{name}": {{}}, "GET /ui/login": {{}}, "POST /ui/logout": {{}},

	"GET /v1/ws":        {{"", unauthenticatedCallers}},
	"GET /v1/native":    {{}}, // the hello authenticates: see TestTunnelAuthenticatesByHello
	"GET /v1/discovery": {{"", unauthenticatedCallers}},
	"GET /v1/node":      {{"", nonReaders}},
	"GET /v1/cluster":   {{"", nonReaders}},
	"GET /metrics":      {{"", nonReaders}},
	"GET /v1/lock":      {{"key=k", nonReadersOfKey}},
	"GET /v1/locks":     {{"", nonReaders}, {"sort=token", nonReaders + " reader"}},
	"GET /v1/history":   {{"", nonReaders}, {"key=k", nonReadersOfKey}},
	"GET /v1/hot-keys":  {{"", nonReaders}},
	"GET /v1/owner":     {{"name=x", nonReaders}},
	"GET /v1/deadlocks": {{"", nonReaders}},

	"GET /v1/holders":        {{"key=k", nonReadersOfKey}, {"key=k&own=1", unauthenticatedCallers + " tenant"}},
	"GET /v1/similar-owners": {{"name=x", nonReaders}},

	"POST /v1/acquire":             {{"key=k&lease=30&try=1", unauthenticatedCallers + " reader tenant"}, {"key=k&lease=30&ticket=TICKET", allCallers}},
	"POST /v1/release":             {{"key=k&token=TOKEN", allCallers}},
	"POST /v1/extend":              {{"key=k&token=TOKEN", allCallers}},
	"POST /v1/cancel":              {{"key=k&ticket=TICKET", allCallers}},
	"POST /v1/admin/handoff":       {{"", allCallers}},
	"POST /v1/admin/remove-member": {{"name=n3", allCallers}},
	"POST /v1/admin/force-release": {{"key=k&token=TOKEN&reason=x", allCallers}},
	"POST /v1/admin/remove-waiter": {{"key=k&ticket=TICKET&reason=x", allCallers}},

	"POST /v1/pool/add":    {{`key=k&resources=["r"]`, allCallers}},
	"POST /v1/pool/remove": {{`key=k&resources=["r"]`, allCallers}},
	"POST /v1/enable":      {{"key=k&resource=r", allCallers}},
	"POST /v1/disable":     {{"key=lab&resource=r&reason=x", allCallers}},

	"POST /ui/login":    {{"token=SECRET", nonReaders}},
	"GET /":             {{"", nonReaders}},
	"GET /ui":           {{"", nonReaders}},
	"GET /ui/locks":     {{"", nonReaders}},
	"GET /ui/lock":      {{"key=k", nonReadersOfKey}},
	"GET /ui/owner":     {{"name=x", nonReaders}},
	"GET /ui/history":   {{"", nonReaders}, {"key=k", nonReadersOfKey}},
	"GET /ui/deadlocks": {{"", nonReaders}},
	"GET /ui/events":    {{"", nonReaders}},
	"GET /ui/clients":   {{"", nonReadersOfKey}},
	"GET /ui/node":      {{"", nonReadersOfKey}},
	"GET /ui/help":      {{"", nonReaders}},
	"POST /ui/theme":    {{"", nonReaders}},
	"GET /ui/force":     {{"key=k", allCallers}},
	"GET /ui/remove":    {{"key=k", allCallers}},
	"GET /ui/resource":  {{"key=k", allCallers}},
	"POST /ui/resource": {{"key=k", allCallers}},
	"POST /ui/force":    {{"key=k", allCallers}},
	"POST /ui/remove":   {{"key=k", allCallers}},
}

var socketDenials = map[string][]denialCase{
	"acquire": {{`,"key":"k","lease":30,"try":true`, unauthenticatedCallers + " reader tenant"}, {`,"key":"k","lease":30,"ticket":"TICKET"`, allCallers}},
	"release": {{`,"key":"k","token":TOKEN`, allCallers}},
	"extend":  {{`,"key":"k","token":TOKEN`, allCallers}},
	"cancel":  {{`,"target":9`, unauthenticatedCallers}},
	"holders": {{`,"key":"k"`, nonReadersOfKey}, {`,"key":"k","own":true`, unauthenticatedCallers + " tenant"}},
	"disable": {{`,"key":"lab","resource":"r","reason":"x"`, allCallers}},
	"enable":  {{`,"key":"lab","resource":"r"`, allCallers}},
	"ping":    {{"", unauthenticatedCallers}},
	"watch":   {{"", nonReaders}},
	"unwatch": {{"", unauthenticatedCallers}},
}

var nativeDenials = map[wire.Op]string{
	wire.OpAcquire: allCallers, wire.OpRelease: allCallers, wire.OpExtend: allCallers, wire.OpCancel: unauthenticatedCallers, wire.OpPing: unauthenticatedCallers,
	wire.OpHolders: nonReadersOfKey, wire.OpEnable: allCallers, wire.OpDisable: allCallers,
}

// Each caller tries each route and operation. A denial must produce exactly one counter increment,
// event and log line, and an allowed request none. A route or operation without a case fails the
// test.
func TestEveryDenialIsReported(t *testing.T) {
	walk := func(name string, cases []denialCase, try func(b *denialFixture, caller, input string) bool) {
		t.Run(name, func(t *testing.T) {
			if len(cases) == 0 {
				t.Fatal("add it to the tables of this test")
			}
			for _, c := range cases {
				withDenialFixture(t, func(b *denialFixture) {
					input := strings.NewReplacer("TOKEN", fmt.Sprint(b.token), "TICKET", fmt.Sprintf("%x", ownerTicket[:])).Replace(c.input)
					for _, caller := range testCallers {
						want := strings.Contains(c.deniedCallers, caller)
						if got := try(b, caller, input); got != want {
							b.t.Errorf("%s with %q: refused = %v", caller, input, got)
						}
						b.expectReports(caller, want)
					}
				})
			}
		})
	}
	router := newServer(t, Config{Auth: guardWithTokens(nil), UI: ui.Config{Mode: ui.Full}}, nil).newRouter().(chi.Routes)
	err := chi.Walk(router, func(method, route string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		cases := routeDenials[strings.Replace(method, "HEAD", "GET", 1)+" "+route]
		walk(method+" "+route, cases, func(b *denialFixture, caller, input string) bool {
			return b.httpDenied(b.active, caller, method, route, input)
		})
		if strings.HasPrefix(route, "/v1/") {
			walk("via a standby "+method+" "+route, cases, func(b *denialFixture, caller, input string) bool {
				return b.httpDenied(b.pipeServer, caller, method, route, input)
			})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range ws.Operations() {
		walk("WebSocket "+op, socketDenials[op], func(b *denialFixture, caller, input string) bool {
			return b.webSocketDenied(func() {}, fmt.Sprintf(`{"op":"hello","auth":%q}`, secretOf(caller)), fmt.Sprintf(`{"op":%q,"id":1%s}`, op, input))
		})
	}
	for i := range 256 {
		op, cases := wire.Op(i), []denialCase(nil)
		if op == wire.OpHello || !isRequestOp(op) {
			continue
		}
		if refused, known := nativeDenials[op]; known {
			cases = []denialCase{{"", refused}}
		}
		walk("native "+op.String(), cases, func(b *denialFixture, caller, _ string) bool { return b.nativeDenied(caller, op, func() {}) })
	}
}

// isRequestOp reports whether the decoder accepts op from a client.
func isRequestOp(op wire.Op) bool {
	for _, key := range []string{"", "k"} {
		frame := wire.AppendRequest(nil, &wire.Request{Op: wire.OpAcquire, ID: 1, Key: []byte(key)})
		frame[4] = byte(op)
		if _, err := new(wire.Request).Decode(frame); err == nil {
			return true
		}
	}
	return false
}

func TestDenialsOfConnections(t *testing.T) {
	const hello = `{"op":"hello","auth":"s3cret-reader"}`
	for name, c := range map[string]struct {
		caller  string
		refused func(b *denialFixture) bool
	}{
		"WebSocket without a hello": {"none", func(b *denialFixture) bool { return b.webSocketDenied(func() {}, `{"op":"ping","id":1}`) }},
		"WebSocket revoked":         {"reader", func(b *denialFixture) bool { return b.webSocketDenied(func() { b.reloadTokens() }, hello) }},
		"native revoked":            {"reader", func(b *denialFixture) bool { return b.nativeDenied("reader", wire.OpPing, func() { b.reloadTokens() }) }},
		"watch loses its scope": {"reader", func(b *denialFixture) bool {
			return b.webSocketDenied(func() { b.reloadTokens(tokenFor("reader", auth.Lock)) }, hello, `{"op":"watch","types":["role"]}`)
		}},
		"cross-origin": {"none", func(b *denialFixture) bool {
			return b.httpDenied(b.active, "none", "POST", "/v1/acquire", "key=k", "Origin", "http://other.example")
		}},
		"invalid forwarding signature": {"none", func(b *denialFixture) bool {
			return b.httpDenied(b.active, "none", "GET", "/v1/node", "", forwardedHeader, "x")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withDenialFixture(t, func(b *denialFixture) {
				if !c.refused(b) {
					b.t.Error("not refused")
				}
				b.expectReports(c.caller, true)
			})
		})
	}
}

// A flood of denials is fully counted but its log lines are rate-limited, without suppressing those
// of another identity.
func TestDenialFlood(t *testing.T) {
	withDenialFixture(t, func(b *denialFixture) {
		deny := func(caller string) {
			b.httpDenied(b.active, caller, "POST", "/v1/release", fmt.Sprint("key=k&token=", b.token))
		}
		for range 100 {
			deny("locker")
		}
		deny("reader")
		time.Sleep(10 * time.Second)
		deny("locker")
		log, count := b.log.drain(), b.active.server.node.Metrics().Transports.AuthRefused
		if count != 102 || strings.Count(log, "identity=locker") != 11 || !strings.Contains(log, "identity=reader") || !strings.Contains(log, "skipped=90") {
			b.t.Errorf("counted %d and logged:\n%s", count, log)
		}
	})
}

var ownerTicket = locks.Ticket{15: 1}

// denialFixture is a forwarding standby and an active node on which the identity "owner" holds the
// key "k".
type denialFixture struct {
	*forwardingPair
	guard          *auth.Guard
	native         *native.Server
	nativeListener *memnet.Listener
	log            *denialLog
	token          locks.Token

	lastDenialCount uint64
	lastEventSeq    map[*pipeServer]uint64 // last event checked, per node
}

// denialLog collects the log of both nodes.
type denialLog struct {
	nodes []*node.Node
	mu    sync.Mutex
	text  bytes.Buffer
}

func (l *denialLog) Write(line []byte) (int, error) {
	for _, n := range l.nodes {
		n.Status() // deadlocks if the line is written under the node's mutex
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *denialLog) drain() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

func secretOf(caller string) string {
	if caller == "none" {
		return ""
	}
	return "s3cret-" + caller
}

func tokenFor(name string, scope auth.Scope, prefixes ...string) auth.Token {
	return auth.Token{Name: name, Hash: auth.HashOf([]byte(secretOf(name))), Scope: scope, Prefixes: prefixes}
}

func withDenialFixture(t *testing.T, test func(*denialFixture)) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		b := &denialFixture{log: &denialLog{}, nativeListener: memnet.NewListener(), lastEventSeq: map[*pipeServer]uint64{}}
		b.guard = auth.NewGuard([]auth.Token{tokenFor("locker", auth.Lock), tokenFor("reader", auth.Read), tokenFor("tenant", auth.Operate, "t/")})
		log := slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		config := func() Config {
			n := newNode(t, log, func(c *locks.Config) { c.OwnerOnly = true })
			b.log.nodes = append(b.log.nodes, n)
			return Config{Node: n, Auth: b.guard, Log: log, UI: ui.Config{Mode: ui.Full}}
		}
		b.forwardingPair = newForwardingPair(t, config(), config())
		defer b.shutdown()

		cfg := native.DefaultConfig(b.active.server.node)
		cfg.Auth, cfg.Logger = b.guard, log
		b.native = native.New(cfg)
		go b.native.Serve(t.Context(), b.nativeListener)
		defer b.native.Shutdown(context.Background())

		grant, _ := b.active.server.runCommand(nil, locks.Origin{Identity: "owner"}, locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Ticket: ownerTicket, Lease: time.Hour})
		if b.token = grant.Token; grant.Code != locks.Granted {
			t.Fatalf("the owner got %v", grant.Code)
		}
		b.active.server.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAddResources, Key: []byte("lab"), Resources: []string{"r"}})
		test(b)
	})
}

// reloadTokens replaces the auth tokens, as SIGHUP does.
func (b *denialFixture) reloadTokens(tokens ...auth.Token) {
	b.guard.Replace(tokens)
	b.native.RevokeCallers()
	b.active.server.RevokeCallers()
}

// expectReports checks that the counter, the events and the log show one denial of caller if denied
// is set, and otherwise none.
func (b *denialFixture) expectReports(caller string, denied bool) {
	b.t.Helper()
	synctest.Wait()
	var total uint64
	var events []feed.Notice
	for _, p := range []*pipeServer{b.pipeServer, b.active} {
		total += p.server.node.Metrics().Transports.AuthRefused
		after := b.lastEventSeq[p]
		for _, e := range p.server.node.Feed().Recent(feed.Filter{Types: []feed.Type{feed.Auth}}, 100) {
			if e.Seq > after {
				events, b.lastEventSeq[p] = append(events, e), max(b.lastEventSeq[p], e.Seq)
			}
		}
	}
	count, log, want := int(total-b.lastDenialCount), b.log.drain(), 0
	if b.lastDenialCount = total; denied {
		want = 1
	}
	ok := count == want && len(events) == want && strings.Count(log, "event=auth") == want && !strings.Contains(fmt.Sprint(log, events), "s3cret")
	if ok && denied {
		ok = events[0].From != "" && (strings.Contains(unauthenticatedCallers, caller) || events[0].Who == caller && strings.Contains(log, "identity="+caller))
	}
	if !ok {
		b.t.Errorf("%s: want %d reports; counted %d, events %+v, log %q", caller, want, count, events, log)
	}
}

// httpDenied sends an HTTP request and reports whether it gets a 401 or 403.
func (b *denialFixture) httpDenied(at *pipeServer, caller, method, path, input string, header ...string) bool {
	input = strings.ReplaceAll(input, "SECRET", secretOf(caller))
	r := httptest.NewRequest(method, path+"?"+input, nil)
	if method == http.MethodPost {
		r = httptest.NewRequest(method, path, strings.NewReader(input))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	r.Header.Set("X-Holdfast-Auth", secretOf(caller))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	w := httptest.NewRecorder()
	at.server.Handler().ServeHTTP(w, r)
	return w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden
}

// webSocketDenied sends messages on a new WebSocket, calls then, and reports whether the server
// denies access.
func (b *denialFixture) webSocketDenied(then func(), messages ...string) bool {
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Second)
	defer cancel()
	dial := func(context.Context, string, string) (net.Conn, error) { return b.active.dial("").Conn, nil }
	c, _, err := websocket.Dial(ctx, "ws://localhost/v1/ws", &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}, Subprotocols: []string{ws.Protocol},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	defer c.CloseNow()
	refused := make(chan bool, 1)
	go func() {
		for {
			_, text, err := c.Read(ctx)
			if code := websocket.CloseStatus(err); err != nil || bytes.Contains(text, []byte("not-allowed")) {
				refused <- err == nil || code == 4401 || code == 4403
				return
			}
		}
	}()
	for _, m := range messages {
		c.Write(ctx, websocket.MessageText, []byte(m)) // fails after a refused hello
		synctest.Wait()
	}
	then()
	return <-refused
}

// nativeDenied sends a hello and a request on a new native connection, calls then, and reports
// whether the server denies access.
func (b *denialFixture) nativeDenied(caller string, op wire.Op, then func()) bool {
	clientEnd := b.nativeListener.Connect()
	defer clientEnd.Close()
	clientEnd.SetDeadline(time.Now().Add(time.Second))
	r := wire.Request{Op: op, ID: 1, Target: 9, Token: uint64(b.token), Ticket: wire.Ticket(ownerTicket)}
	if op != wire.OpCancel && op != wire.OpPing {
		r.Key = []byte("k")
	}
	if op == wire.OpDisable || op == wire.OpEnable {
		r.Key, r.Resource, r.Value = []byte("lab"), []byte("r"), []byte("reason")
	}
	clientEnd.Write(wire.AppendRequest(wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(secretOf(caller))}), &r))
	var got bytes.Buffer
	var reader sync.WaitGroup
	reader.Go(func() { got.ReadFrom(clientEnd) })
	synctest.Wait()
	then()
	reader.Wait()
	for got.Len() > 0 {
		var reply wire.Reply
		n, err := reply.Decode(got.Bytes())
		if err != nil || n == 0 {
			b.t.Fatalf("unreadable reply: %v", err)
		}
		if got.Next(n); reply.Status == wire.StatusError {
			return reply.Code == wire.CodeUnauthenticated || reply.Code == wire.CodeNotAllowed
		}
	}
	return false
}

// A failed TLS handshake is a denial, unless the client only disconnected, as a TCP health check
// does. Other errors of net/http are warnings.
func TestHandshakeErrorsAreDenials(t *testing.T) {
	const handshake = "http: TLS handshake error from 192.0.2.1:4444: "
	const denial = `level=WARN msg="TLS handshake failed" event=auth remote=192.0.2.1:4444 err="on the HTTP port: tls: bad certificate"`
	for line, want := range map[string]string{
		handshake + "tls: bad certificate":                       denial,
		handshake + "EOF":                                        "",
		handshake + "read tcp: i/o timeout":                      "",
		handshake + "read: connection reset by peer":             "",
		handshake + "read tcp: use of closed network connection": "",
		"http: Accept error":                                     `level=WARN msg="http: Accept error" event=http`,
	} {
		withDenialFixture(t, func(b *denialFixture) {
			b.log.drain()
			b.active.server.httpServer.ErrorLog.Print(line)
			if _, got, _ := strings.Cut(strings.TrimSpace(b.log.drain()), " "); got != want {
				b.t.Errorf("%s: logged %q, want %q", line, got, want)
			}
		})
	}
}

// With mutual TLS, only the probes are served without a verified certificate.
func TestMissingClientCertificateIsADenial(t *testing.T) {
	s := newServer(t, Config{ClientCertificates: true}, nil)
	for name, c := range map[string]struct {
		path   string
		state  *tls.ConnectionState
		denied bool
	}{
		"verified":       {"/v1/node", &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{}}}, false},
		"no certificate": {"/v1/node", &tls.ConnectionState{}, true},
		"no TLS":         {"/v1/node", nil, true},
		"a probe":        {"/livez", &tls.ConnectionState{}, false},
	} {
		r, rec := httptest.NewRequest("GET", "http://localhost"+c.path, nil), httptest.NewRecorder()
		r.TLS = c.state
		before := s.node.Metrics().Transports.AuthRefused
		s.Handler().ServeHTTP(rec, r)
		counted, asked := s.node.Metrics().Transports.AuthRefused > before, rec.Header().Get("WWW-Authenticate") == "TLS-Client-Certificate"
		if (rec.Code == http.StatusUnauthorized) != c.denied || counted != c.denied || asked != c.denied ||
			rec.Header().Get("X-Content-Type-Options") != "nosniff" || rec.Body.Len() == 0 {
			t.Errorf("%s: %d %v %s; counted %v", name, rec.Code, rec.Header(), rec.Body, counted)
		}
	}
}
