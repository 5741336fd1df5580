package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/certs/certstest"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// faultyLink is a dialer that can be slow, and counts the attempts and sockets that are open.
type faultyLink struct {
	net   *fakeserver.Network
	tls   *tls.Config  // of the server; nil = none
	delay atomic.Int64 // of each dial, as a time.Duration
	mute  atomic.Bool  // new sockets get no response, even to the TLS handshake
	open  atomic.Int32
}

func (l *faultyLink) dial(ctx context.Context, network, addr string) (net.Conn, error) {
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
	return countedConn{nc, done}, nil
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
		"dial":  func(h *harness, _ *faultyLink) { h.hangDials(0, fakeserver.Dropping, outage) },
		"hello": func(h *harness, _ *faultyLink) { h.hangDials(0, fakeserver.Unresponsive, outage) },
		"TLS handshake": func(h *harness, link *faultyLink) {
			link.mute.Store(true)
			time.AfterFunc(outage, func() { link.mute.Store(false) })
			h.hangDials(0, fakeserver.Serving, 0)
		},
	} {
		t.Run(phase, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				var cfg *tls.Config
				if phase == "TLS handshake" {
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
