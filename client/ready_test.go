package client

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestReady(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Latency = 100 * time.Millisecond
		h.client = h.newClient(h.addrs())
		began := time.Now()
		if err := h.client.Ready(h.Context()); err != nil {
			h.Fatal(err)
		}
		h.checkElapsed(began, 200*time.Millisecond, 0)
		if sent := h.nodes[0].Requests(); len(sent) > 0 {
			h.Errorf("sent %v", sent)
		}
	})
}

func TestReadyFindsTheActive(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.nodes[2].SetRole(wire.RoleStandby, "", "")
		h.dial()
		short, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		h.checkErr(h.client.Ready(short), ErrNoActive, context.DeadlineExceeded)

		ready := make(chan error, 1)
		go func() { ready <- h.client.Ready(context.Background()) }()
		time.Sleep(time.Minute)
		h.nodes[1].SetRole(wire.RoleActive, "", "") // the client is not notified
		if err := <-ready; err != nil {
			h.Error(err)
		}
		if got := h.client.Status().Active; got != "n2" {
			h.Errorf("active %q", got)
		}
	})
}

// Two requests are in flight to a standby as it is promoted: the first is redirected and the second
// served. The client keeps using that node.
func TestNodePromotedBetweenTwoResponses(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.nodes[1].SetRole(wire.RoleStandby, "", "")
		h.dial()
		n := h.client.endpoints[0].conn
		h.client.handleRedirect(n, "", "")
		h.client.confirmActive(n)
		if h.client.pickConn() != n {
			h.Error("the node that serves is not asked next")
		}
	})
}

func TestStatus(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		l := h.acquire("jobs")
		h.startAcquire(h.Context(), "jobs")
		s := h.client.Status()
		if s.Active != "n1" || s.Held != 1 || len(s.Conns) != 2 {
			h.Fatalf("%+v", s)
		}
		if c := s.Conns[0]; c.Addr != "n1:7620" || c.Node != "n1" || !c.Connected || c.Standby || c.Pending != 1 || c.Err != nil || c.Followed {
			h.Errorf("%+v", c)
		}
		if c := s.Conns[1]; c.Addr != "n2:7620" || c.Node != "n2" || !c.Connected || !c.Standby || c.Pending != 0 || c.Err != nil {
			h.Errorf("%+v", c)
		}
		if k := s.Counters; k.Acquires != 2 || k.Grants != 1 || k.Connects != 2 {
			h.Errorf("%+v", k)
		}
		h.net.SetMode("n2:7620", fakeserver.Refusing)
		h.nodes[1].CutAll()
		time.Sleep(2 * time.Second)
		if c := h.client.Status().Conns[1]; c.Connected || c.Err == nil || c.Node != "n2" || c.Since.IsZero() {
			h.Errorf("%+v", c)
		}
		h.release(l)
		synctest.Wait()
		if s = h.client.Status(); s.Held != 1 || s.Counters.Releases != 1 {
			h.Errorf("%+v", s)
		}
	})
}

func TestWithObserver(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		var mu sync.Mutex
		var seen []string
		h.dial(WithObserver(func(e Event) {
			mu.Lock()
			defer mu.Unlock()
			text := e.Kind.String()
			for _, s := range []string{e.Addr, e.Node, e.Key} {
				if s != "" {
					text += " " + s
				}
			}
			seen = append(seen, text)
		}))
		l := h.acquire("jobs")
		if err := l.Extend(h.Context(), time.Minute); err != nil {
			h.Fatal(err)
		}
		h.release(l)
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].SetRole(wire.RoleStandby, "n2:7620", "n2")
		<-h.acquire("jobs", WithLease(time.Second)).Context().Done()
		h.nodes[0].Conns()[0].Cut()
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		for _, want := range []string{"connected n1:7620 n1", "connected n2:7620 n2", "active n1:7620 n1", "granted jobs", "extended jobs",
			"released jobs", "moved n2:7620 n2", "active n2:7620 n2", "lost jobs", "disconnected n1:7620 n1"} {
			if !strings.Contains(strings.Join(seen, "\n")+"\n", want+"\n") {
				h.Errorf("no %q in\n%s", want, strings.Join(seen, "\n"))
			}
		}
	})
}

func TestWithLogger(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		var mu sync.Mutex
		var out bytes.Buffer
		h.nodes[0].Auth = "s3cret"
		h.dial(WithAuthToken("s3cret"), WithLogger(slog.New(slog.NewTextHandler(lockedWriter{&mu, &out}, nil))))
		l := h.acquire("jobs\u2028", WithLease(time.Second))
		<-l.Context().Done()
		h.startOutage(20 * time.Second)
		time.Sleep(20 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		text := out.String()
		for _, want := range []string{"msg=connected addr=n1:7620 node=n1 role=active", "msg=disconnected", `msg="lock lost" key="jobs\u2028" token=8 reason="its lease expired"`} {
			if !strings.Contains(text, want) {
				h.Errorf("no %q in\n%s", want, text)
			}
		}
		if n := strings.Count(text, "cannot connect"); n != 2 { // once per connection, not per attempt
			h.Errorf("%d lines about one outage:\n%s", n, text)
		}
		if strings.Contains(text, "s3cret") {
			h.Error("the log shows the secret")
		}
	})
}

type lockedWriter struct {
	mu *sync.Mutex
	w  *bytes.Buffer
}

func (w lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.w.Write(p)
}
