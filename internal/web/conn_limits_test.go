package web

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/waitgraph"
	"holdfast/internal/web/ui"
)

func getRequest(target string) string {
	return "GET " + target + " HTTP/1.1\r\nHost: localhost\r\n\r\n"
}

type discardSink struct{}

func (discardSink) Push(*locks.Reply) {}

// newAcquirer returns a function that acquires or queues for a key, on a session that lasts until
// the test ends.
func (p *pipeServer) newAcquirer() func(owner, key string, flags locks.Flags) {
	s := p.server.node.Open(locks.Origin{}, discardSink{})
	p.t.Cleanup(s.Close)
	return func(owner, key string, flags locks.Flags) {
		s.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Flags: flags, Lease: time.Hour, Origin: &locks.Origin{Owner: owner}}})
	}
}

// getJSON decodes the response to a GET and returns the size of its body.
func (p *pipeServer) getJSON(target string, into any) int {
	c := p.dial(getRequest(target))
	defer c.Close()
	body := strings.TrimPrefix(c.readResponse(), "200 ")
	if err := json.Unmarshal([]byte(body), into); err != nil {
		p.t.Fatalf("%v: %.200s", err, body)
	}
	return len(body)
}

func TestRequestsCountTowardsTheBufferLimit(t *testing.T) {
	waiter := strings.TrimSuffix(postRequest("/v1/acquire?lease=30&key=k"), "\r\n")
	for name, c := range map[string]struct {
		request string
		evicted bool
	}{
		"unread view":            {getRequest("/v1/locks"), true},
		"unread page":            {getRequest("/ui/locks"), true},
		"incomplete body":        {fmt.Sprintf(acquireWithBodyFormat, 60_000, strings.Repeat(" ", 50_000)), true},
		"large header":           {waiter + strings.Repeat("A: b\r\n", 1000) + "\r\n", true},
		"incomplete header":      {waiter + strings.Repeat("A: b\r\n", 1000), true},
		"waiter with a long key": {postRequest("/v1/acquire?lease=30&key=" + fmt.Sprintf("%01000d", 0)), false},
		"usual waiter":           {waiter + "\r\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var closed atomic.Bool
				p := newPipeServer(t, Config{
					UI:    ui.Config{Mode: ui.ReadOnly},
					Admit: func() (func(), node.Limit) { return func() { closed.Store(true) }, 0 },
				})
				p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which does not cover the dashboard
				defer p.shutdown()
				claim := p.newAcquirer()
				claim("", "k", 0)
				for i := range 100 {
					claim("", fmt.Sprintf("%01000d", i), 0)
				}
				defer p.dial(c.request).Close()
				synctest.Wait()
				p.server.node.NewBuffer("", func() {}).Set(int(p.server.node.BufferBytes()))
				time.Sleep(time.Second)
				if closed.Load() != c.evicted {
					t.Errorf("closed: %v", closed.Load())
				}
			})
		})
	}
}

func TestConcurrentViewsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{UI: ui.Config{Mode: ui.ReadOnly}})
		p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which does not cover the dashboard
		defer p.shutdown()
		send := func(request, want string) {
			t.Helper()
			c := p.dial(request)
			defer c.Close()
			p.wantResponse(c, want)
		}
		slots := cap(p.server.viewSlots)
		for range slots { // slow clients must not occupy view slots
			defer p.dial(getRequest("/v1/locks")).Close()
			defer p.dial("GET /v1/locks HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n").Close()
		}
		synctest.Wait()
		send(getRequest("/v1/locks"), "200 ")

		finish := make(chan struct{})
		slow := p.server.limitViews(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-finish }))
		for range slots {
			go slow.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		}
		synctest.Wait()
		send(getRequest("/v1/locks"), `"limit":"views","setting":"HOLDFAST_MAX_BUFFER_BYTES"`)
		send(getRequest("/ui/locks"), "429 ")
		send(getRequest("/v1/node"), "200 ")
		send(postRequest("/v1/acquire?lease=30&key=k"), "granted")
		if n := p.server.node.Metrics().Transports.Limited[node.LimitViews]; n != 2 {
			t.Errorf("%d refusals are counted", n)
		}
		time.AfterFunc(viewSlotTimeout/2, func() { close(finish) })
		send(getRequest("/v1/locks"), "200 ")
	})
}

func TestBlockersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		claim := p.newAcquirer()
		for i := range 100 {
			claim(fmt.Sprintf("%0255d", i), "k", locks.Shared)
		}
		for range 200 {
			claim("writer", "k", 0)
		}
		var got struct {
			Waits []struct {
				BlockedBy []string `json:"blocked_by"`
				Truncated bool     `json:"blocked_by_truncated"`
			}
		}
		size := p.getJSON("/v1/owner?name=writer", &got)
		if first, last := got.Waits[0], got.Waits[199]; size > maxNestedBytes*5/4 ||
			len(first.BlockedBy) != 100 || first.Truncated || len(last.BlockedBy) != 1 || !last.Truncated {
			t.Errorf("%d bytes; the first wait has %d blockers (%v), the last %d (%v)", size, len(first.BlockedBy), first.Truncated, len(last.BlockedBy), last.Truncated)
		}

		for i := range maxListedHolders + 1 {
			claim(fmt.Sprint(i), "crowd", locks.Shared)
		}
		claim("other", "crowd", 0)
		if p.getJSON("/v1/owner?name=other", &got); len(got.Waits[0].BlockedBy) != 100 || !got.Waits[0].Truncated {
			t.Errorf("behind a crowd: %+v", got)
		}
		var lock struct {
			Holders []struct{}
			Total   int `json:"holders_total"`
		}
		if p.getJSON("/v1/lock?key=crowd", &lock); len(lock.Holders) != maxListedHolders || lock.Total != maxListedHolders+1 {
			t.Errorf("%d of %d holders", len(lock.Holders), lock.Total)
		}
	})
}

func TestDeadlockListsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		claim := p.newAcquirer()
		const rings, length = 3, maxListLimit + 1
		for step := range 2 { // each owner holds its own key, then waits for the next of its ring
			for i := range rings * length {
				claim(fmt.Sprint(i), fmt.Sprintf("%01000d", i/length*length+(i+step)%length), 0)
			}
		}
		time.Sleep(waitgraph.MinAge)
		var got deadlocksBody
		p.getJSON("/v1/deadlocks", &got)
		if got.Total != rings || len(got.Items) != 2 {
			t.Fatalf("%d of %d deadlocks", len(got.Items), got.Total)
		}
		if d := got.Items[0]; len(d.Owners) != maxListLimit || len(d.Keys) != maxListLimit || len(d.Cycle) != maxListLimit || !d.Truncated {
			t.Errorf("%d owners, %d keys, %d steps, truncated: %v", len(d.Owners), len(d.Keys), len(d.Cycle), d.Truncated)
		}
	})
}

func TestWaitDeadlinesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServerWithTable(t, Config{}, func(c *locks.Config) { c.MaxWaiters = 3 })
		defer p.shutdown()
		p.newAcquirer()("", "k", 0)
		for i := range 10 {
			c := p.dial(postRequest(fmt.Sprintf("/v1/acquire?lease=30&key=k&wait=0.01&poll=0&ticket=%032d", i+1)))
			p.wantResponse(c, "202 ")
			c.Close()
			time.Sleep(20 * time.Millisecond)
		}
		p.server.waitDeadlines.mu.Lock()
		defer p.server.waitDeadlines.mu.Unlock()
		if n := len(p.server.waitDeadlines.entries); n != 3 {
			t.Errorf("%d deadlines are kept", n)
		}
	})
}

func TestNumberOfListedDeadlocksIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{})
		defer p.shutdown()
		claim := p.newAcquirer()
		for i := range 1001 {
			a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
			claim(a, a, 0)
			claim(b, b, 0)
			claim(a, b, 0)
			claim(b, a, 0)
		}
		time.Sleep(waitgraph.MinAge)
		var got deadlocksBody
		if p.getJSON("/v1/deadlocks", &got); len(got.Items) != 1000 || got.Total != 1001 {
			t.Errorf("%d of %d deadlocks, want 1000 of 1001", len(got.Items), got.Total)
		}
	})
}

func TestHistoryListsAreLimited(t *testing.T) {
	s := newServer(t, Config{}, nil)
	for _, path := range []string{"/v1/history", "/v1/hot-keys"} {
		for limit, want := range map[string]int{"1000": http.StatusOK, "1001": http.StatusBadRequest} {
			if rec := serveRequest(s, "GET", path+"?limit="+limit, ""); rec.Code != want {
				t.Errorf("%s with limit %s: status %d, want %d", path, limit, rec.Code, want)
			}
		}
	}
}

func TestSignInBodyIsLimited(t *testing.T) {
	cfg, _ := parseScriptConfig(t, []string{"auth"}, nil)
	cfg.UI.Mode = ui.Full
	s := newServer(t, cfg, nil)
	const form = "token=s3cret-a&padding="
	for size, want := range map[int]int{64 << 10: http.StatusSeeOther, 64<<10 + 1: http.StatusBadRequest} {
		body := form + strings.Repeat("x", size-len(form))
		if rec := serveRequest(s, "POST", "/ui/login", body, "Content-Type", "application/x-www-form-urlencoded"); rec.Code != want {
			t.Errorf("%d bytes: status %d, want %d", size, rec.Code, want)
		}
	}
}

// A forwarded request continues after its client disconnects. It must still count as a connection,
// or such requests would be unlimited.
func TestForwardedRequestKeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		p := newForwardingPair(t, Config{Admit: func() (func(), node.Limit) {
			open.Add(1)
			return func() { open.Add(-1) }, 0
		}}, Config{})
		defer p.shutdown()
		active := p.active.server.httpServer.Handler
		p.active.server.httpServer.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			active.ServeHTTP(w, r)
		})
		p.dial(postRequest("/v1/release?key=k&token=8")).Close()
		synctest.Wait()
		if n := open.Load(); n != 1 {
			t.Errorf("%d connections count while the request is in flight", n)
		}
		time.Sleep(2 * time.Second)
		if n := open.Load(); n != 0 {
			t.Errorf("%d connections count afterwards", n)
		}
	})
}

// A TLS handshake is not charged like a header, because after a failover all clients handshake
// concurrently. The header that follows is charged.
func TestTLSHandshakeDoesNotCountAsAHeader(t *testing.T) {
	site := httptest.NewTLSServer(nil) // only for its certificate
	site.Close()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeServer(t, Config{TLS: site.TLS, Admit: func() (func(), node.Limit) { return func() {}, 0 }})
		defer p.shutdown()
		evictions := func() uint64 {
			synctest.Wait()
			other := p.server.node.NewBuffer("", func() {})
			defer other.Close()
			other.Set(int(p.server.node.BufferBytes()))
			return p.server.node.Metrics().Transports.Limited[node.LimitBuffers]
		}
		c := tls.Client(p.dial(""), &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error {
			if evictions() != 0 {
				t.Error("evicted during the handshake")
			}
			return nil
		}})
		defer c.NetConn().Close()
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		io.WriteString(c, "GET / HTTP/1.1\r\n"+strings.Repeat("A: b\r\n", 200))
		if evictions() != 1 {
			t.Error("not evicted for an incomplete header")
		}
	})
}
