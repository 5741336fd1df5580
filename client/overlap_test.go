package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// faultyLink is a dialer that can be slow, and counts the attempts and sockets that are open.
type faultyLink struct {
	net   *fakeserver.Network
	tls   *tls.Config  // of the server; nil = none
	delay atomic.Int64 // of each dial, as a time.Duration
	mute  atomic.Bool  // new sockets get no response, even to the TLS handshake
	stall atomic.Int64 // of each new socket after the first byte that it receives, as a time.Duration
	dials atomic.Int32
	open  atomic.Int32
}

func (l *faultyLink) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l.dials.Add(1)
	l.open.Add(1)
	done := sync.OnceFunc(func() { l.open.Add(-1) })
	if l.mute.Load() {
		near, _ := net.Pipe()
		return countedConn{near, done}, nil
	}
	select {
	case <-time.After(time.Duration(l.delay.Load())):
	case <-ctx.Done():
		done()
		return nil, ctx.Err()
	}
	nc, err := l.net.Dial(ctx, network, addr)
	if err != nil {
		done()
		return nil, err
	}
	if l.tls != nil {
		nc = terminateTLS(nc, l.tls)
	}
	if stall := time.Duration(l.stall.Load()); stall > 0 {
		nc = &stallingConn{Conn: nc, ctx: ctx, stall: stall}
	}
	return countedConn{nc, done}, nil
}

// stallingConn delivers one byte, and the rest after stall or when ctx ends.
type stallingConn struct {
	net.Conn
	ctx   context.Context
	stall time.Duration
	reads int
}

func (c *stallingConn) Read(p []byte) (int, error) {
	c.reads++
	switch c.reads {
	case 1:
		p = p[:1]
	case 2:
		select {
		case <-time.After(c.stall):
		case <-c.ctx.Done():
		}
	}
	return c.Conn.Read(p)
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// dialOverLink is dial through a faultyLink. The client redials only when a request asks for it.
func (h *harness) dialOverLink(cfg *tls.Config) *faultyLink {
	link := &faultyLink{net: h.net, tls: cfg}
	h.dial(WithDialer(link.dial), WithTLS(cfg), WithReconnect(24*time.Hour))
	return link
}

// hangDials disconnects the node with that index, and lets its dials hang in mode for d.
func (h *harness) hangDials(node int, mode fakeserver.Mode, d time.Duration) {
	addr := h.addrs()[node]
	h.net.SetMode(addr, mode)
	time.AfterFunc(d, func() { h.net.SetMode(addr, fakeserver.Serving) })
	h.nodes[node].CutAll()
	synctest.Wait()
}

func TestReleaseOvertakesAHangingAttempt(t *testing.T) {
	const outage = 2500 * time.Millisecond
	for phase, hang := range map[string]func(*harness, *faultyLink){
		"dial":                        func(h *harness, _ *faultyLink) { h.hangDials(0, fakeserver.Dropping, outage) },
		"hello":                       func(h *harness, _ *faultyLink) { h.hangDials(0, fakeserver.Unresponsive, outage) },
		"hello after a TLS handshake": func(h *harness, _ *faultyLink) { h.hangDials(0, fakeserver.Unresponsive, outage) },
		"TLS handshake": func(h *harness, link *faultyLink) {
			link.mute.Store(true)
			time.AfterFunc(outage, func() { link.mute.Store(false) })
			h.hangDials(0, fakeserver.Serving, 0)
		},
	} {
		t.Run(phase, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				var cfg *tls.Config
				if strings.Contains(phase, "TLS") {
					cfg = certstest.Loopback(h)
				}
				link := h.dialOverLink(cfg)
				l := h.acquire("jobs")
				time.Sleep(2 * time.Second) // so that nothing is replayed
				hang(h, link)
				began := time.Now()
				h.release(l)
				h.checkElapsed(began, outage, time.Second)
				synctest.Wait()
				if n := link.open.Load(); n != 1 {
					h.Errorf("%d attempts or sockets are open, want only the winner", n)
				}
			})
		})
	}
}

// The active node's address is not configured, so only a redirect or the list of nodes leads there.
func TestReleaseOvertakesAHangingAttemptAtADiscoveredAddress(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.client = h.newClient([]string{"n2:7620"})
		l := h.acquire("jobs")
		h.hangDials(0, fakeserver.Dropping, 2500*time.Millisecond)
		h.release(l)
	})
}

func TestOtherUrgentRequestsOvertakeAHangingAttempt(t *testing.T) {
	t.Run("automatic extension", func(t *testing.T) {
		inBubble(t, 1, func(h *harness) {
			h.dialOverLink(nil)
			l := h.acquire("jobs", WithLease(6*time.Second), WithAutoExtend())
			h.hangDials(0, fakeserver.Unresponsive, 3500*time.Millisecond)
			time.Sleep(10 * time.Second)
			h.checkErr(l.Err())
		})
	})
	t.Run("cancelled acquire", func(t *testing.T) {
		inBubble(t, 1, func(h *harness) {
			h.dialOverLink(nil)
			h.acquire("jobs")
			ctx, cancel := context.WithCancel(h.Context())
			h.startAcquire(ctx, "jobs")
			time.Sleep(2 * time.Second)
			h.hangDials(0, fakeserver.Unresponsive, 2500*time.Millisecond)
			before := len(h.nodes[0].Requests(wire.OpAcquire))
			cancel()
			time.Sleep(4 * time.Second)
			if len(h.nodes[0].Requests(wire.OpAcquire)) == before {
				h.Error("the acquire was not withdrawn")
			}
		})
	})
}

// The later attempts are as slow, or are refused. Neither may end the first.
func TestReleaseConnectsOverASlowLink(t *testing.T) {
	for _, othersFail := range []bool{false, true} {
		t.Run(fmt.Sprint("others fail: ", othersFail), func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				const delay = 4500 * time.Millisecond
				link := h.dialOverLink(nil)
				l := h.acquire("jobs")
				time.Sleep(2 * time.Second)
				link.delay.Store(int64(delay))
				if othersFail {
					time.AfterFunc(time.Millisecond, func() { link.delay.Store(0) })
					h.hangDials(0, fakeserver.Refusing, delay-time.Millisecond)
				} else {
					h.hangDials(0, fakeserver.Serving, 0)
				}
				began := time.Now()
				h.release(l)
				h.checkElapsed(began, delay, 0)
				if n := h.client.dialFailures.Load(); n != 0 {
					h.Errorf("%d failures were counted, which makes other callers give up", n)
				}
			})
		})
	}
}

// Further handshakes would take bandwidth from the first.
func TestHandshakeThatHasBegunToAnswerIsNotOvertaken(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		const delay, stall = 1800 * time.Millisecond, 2700 * time.Millisecond
		link := h.dialOverLink(certstest.Loopback(h))
		first, second := h.acquire("first"), h.acquire("second")
		time.Sleep(2 * time.Second)
		link.delay.Store(int64(delay))
		link.stall.Store(int64(stall))
		before := link.dials.Load()
		h.hangDials(0, fakeserver.Serving, 0)
		began := time.Now()
		h.release(first)
		h.checkElapsed(began, delay+stall, 0)
		if n := link.dials.Load() - before; n != 1 {
			h.Errorf("got %d dials, want 1", n)
		}

		// After the welcome, an attempt that receives nothing is overtaken again.
		time.Sleep(2 * time.Second)
		link.delay.Store(0)
		link.stall.Store(0)
		h.hangDials(0, fakeserver.Dropping, 2500*time.Millisecond)
		h.release(second)
	})
}

// The hello may be waiting behind the handshakes of other clients.
func TestHelloAfterASlowHandshakeIsNotOvertaken(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		link := h.dialOverLink(certstest.Loopback(h))
		l := h.acquire("jobs")
		time.Sleep(2 * time.Second)
		link.stall.Store(int64(500 * time.Millisecond))
		before := h.countDials("n1:7620")
		h.hangDials(0, fakeserver.Unresponsive, time.Hour)
		go l.Release(h.Context())
		time.Sleep(4 * time.Second)
		if n := h.countDials("n1:7620") - before; n != 1 {
			h.Errorf("got %d dials, want 1", n)
		}
	})
}

func TestAttemptsAtAURLDoNotOverlap(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		link := &faultyLink{net: h.net}
		tunnel := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return link.dial(ctx, network, h.addr(0))
		}
		h.client = h.newClient([]string{"https://locks"}, WithDialer(tunnel), WithFollow(FollowConfigured), WithReconnect(24*time.Hour))
		l := h.acquire("jobs")
		time.Sleep(2 * time.Second)
		link.delay.Store(int64(4500 * time.Millisecond))
		h.hangDials(0, fakeserver.Serving, 0)
		time.AfterFunc(4*time.Second, func() {
			if n := link.open.Load(); n != 1 {
				h.Errorf("%d attempts are pending, want 1", n)
			}
		})
		h.release(l)
	})
}

func TestOverlappingAttemptsAreLimited(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		link := &faultyLink{net: h.net}
		h.dial(WithDialer(link.dial), WithReleaseRetry(time.Minute, 200*time.Millisecond))
		var locks []*Lock
		for i := range 40 {
			locks = append(locks, h.acquire(fmt.Sprint("jobs/", i), WithLease(time.Hour)))
		}
		time.Sleep(2 * time.Second)
		before := h.countDials("n1:7620")
		h.hangDials(0, fakeserver.Unresponsive, time.Hour)
		for _, l := range locks {
			go l.Release(h.Context())
		}
		time.Sleep(30 * time.Second)
		if n := h.countDials("n1:7620") - before; n < 30 || n > 38 {
			h.Errorf("got %d dials in 30 s, want one a second, and one in 5 s for the second connection", n)
		}
		if n := link.open.Load(); n > 7 {
			h.Errorf("%d sockets are open", n)
		}

		began := time.Now()
		_, err := h.client.Acquire(h.Context(), "other")
		h.checkErr(err, ErrNoActive) // although some attempt is always pending
		h.checkElapsed(began, 0, connectTimeout)

		began = time.Now()
		h.client.Close()
		h.checkElapsed(began, 0, 0)
		if n := link.open.Load(); n != 0 {
			h.Errorf("%d sockets are open after Close", n)
		}
	})
}

// A node that is slow to answer may be overloaded.
func TestAttemptsDoNotOverlapWithoutAnUrgentRequest(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(WithPatience())
		h.acquire("held", WithLease(time.Hour), WithAutoExtend())
		l := h.acquire("released")
		time.Sleep(2 * time.Second)
		h.hangDials(0, fakeserver.Unresponsive, time.Hour)
		h.startAcquire(h.Context(), "jobs")
		h.checkErr(l.Release(h.Context()), ErrNoActive)
		before := h.countDials("n1:7620")
		time.Sleep(30 * time.Second)
		if n := h.countDials("n1:7620") - before; n > 12 {
			h.Errorf("got %d dials in 30 s, want at most 6 for each connection", n)
		}
	})
}

// An attempt may succeed just as Close closes the connections. Close would wait for its reader forever.
func TestConnectionThatOpensDuringCloseIsClosed(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		link := h.dialOverLink(nil)
		late := &endpoint{c: h.client, addr: h.addr(0)}
		n, err := late.connectOnce(h.Context())
		if err != nil {
			h.Fatal(err)
		}
		h.client.Close()
		h.client.addConn(n)
		synctest.Wait()
		if open := link.open.Load(); open != 0 {
			h.Errorf("%d sockets are open after Close", open)
		}
	})
}
