package client

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func TestTwoConnectionsToASingleAddress(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		if n := len(h.nodes[0].Conns()); n != 2 {
			h.Fatalf("%d connections, want 2", n)
		}
		held := h.acquire("held")
		h.nodes[0].Conns()[0].Cut() // the next calls start before the client notices
		began := time.Now()
		h.release(h.acquire("other"))
		h.release(held)
		h.checkElapsed(began, 0, 200*time.Millisecond) // a release that hit the closed connection is retried
		h.checkAllFree()
	})
}

func TestOneConnectionPerAddress(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.dial()
		for _, s := range h.nodes {
			if n := len(s.Conns()); n != 1 {
				h.Errorf("%s: %d connections, want 1", s.Node, n)
			}
		}
	})
}

func TestRequestsUseConnectionsRoundRobin(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for i := range 10 {
			h.acquire(fmt.Sprintf("key %d", i))
		}
		perConn := map[int]int{}
		for _, r := range h.nodes[0].Requests(wire.OpAcquire) {
			perConn[r.Conn]++
		}
		if perConn[0] != 5 || perConn[1] != 5 {
			h.Errorf("requests per connection: %v", perConn)
		}
	})
}

func TestReconnectDelays(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.dial()
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		lost := time.Now()
		h.nodes[0].CutAll()
		time.Sleep(time.Minute)
		last, n, gaps := lost, 0, map[time.Duration]bool{}
		for _, d := range h.net.Dials() {
			if d.Addr != "n1:7620" || !d.At.After(lost) {
				continue
			}
			low, high := 2400*time.Millisecond, 3600*time.Millisecond
			if n == 0 {
				low, high = 0, 1500*time.Millisecond
			}
			if gap := d.At.Sub(last); gap < low || gap > high {
				h.Errorf("attempt %d came %v after the one before, want %v to %v", n, gap, low, high)
			}
			gaps[d.At.Sub(last)] = true
			last, n = d.At, n+1
		}
		if len(gaps) < n {
			h.Errorf("%d different pauses between %d attempts", len(gaps), n)
		}
		if n < 16 {
			h.Errorf("%d attempts in a minute", n)
		}
	})
}

// Clients do not all reconnect at the same time after an outage.
func TestNoThunderingHerd(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		clients := 2000
		if raceEnabled {
			clients = 500 // with fewer, chance alone sometimes exceeds the limit
		}
		var all []*Client
		for range clients {
			all = append(all, h.newClient(h.addrs()))
		}
		synctest.Wait()
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		lost := time.Now()
		h.nodes[0].CutAll()
		time.Sleep(10 * time.Second)
		h.net.SetMode("n1:7620", fakeserver.Serving)
		time.Sleep(10 * time.Second)
		for _, c := range all {
			if s := c.Status(); !s.Conns[0].Connected || !s.Conns[1].Connected {
				h.Fatal("not connected 10 s after the outage")
			}
			c.Close()
		}
		checkDialsSpreadOut(t, h.net.Dials(), lost, lost.Add(10*time.Second))
	})
}

// checkDialsSpreadOut fails if any 100 ms interval has more than three times the mean number of
// dials.
func checkDialsSpreadOut(t *testing.T, dials []fakeserver.DialAttempt, from, to time.Time) {
	t.Helper()
	const bucket = 100 * time.Millisecond
	counts := make([]int, to.Sub(from)/bucket+1)
	total := 0
	for _, d := range dials {
		if d.At.After(from) && d.At.Before(to) {
			counts[d.At.Sub(from)/bucket]++
			total++
		}
	}
	mean := float64(total) / float64(len(counts))
	if most := slices.Max(counts); float64(most) > 3*mean {
		t.Errorf("%d attempts in a tenth of a second, %.1f in the mean", most, mean)
	}
}

func TestRequestsArePipelined(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		const callers = 50
		var held []func() // each function sends one withheld response
		h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
			if r.Op != wire.OpAcquire {
				return false
			}
			req := *r
			held = append(held, func() { c.Answer(&req) })
			return true
		})
		results := make([]chan acquireOutcome, callers)
		for i := range results {
			results[i] = h.startAcquire(context.Background(), fmt.Sprintf("key %d", i))
		}
		if len(held) != callers {
			h.Fatalf("%d requests were sent before the first answer, want %d", len(held), callers)
		}
		slices.Reverse(held)
		for _, answer := range held {
			answer()
		}
		for i, ch := range results {
			got := <-ch
			if got.err != nil || got.lock.Key() != fmt.Sprintf("key %d", i) || got.lock.Token() != uint64(callers-i)*fakeserver.TokenStep {
				h.Errorf("caller %d: %+v", i, got)
			}
		}
	})
}

// A response that matches no request closes the connection.
func TestUnexpectedResponseClosesConnection(t *testing.T) {
	for name, answer := range map[string]wire.Reply{
		"unknown id":   {Op: wire.OpAcquire, Status: wire.StatusGranted, ID: 77, Key: []byte("jobs"), Token: 1, LeaseMS: 1000},
		"another key":  {Op: wire.OpAcquire, Status: wire.StatusGranted, ID: 1, Key: []byte("sobj"), Token: 1, LeaseMS: 1000},
		"another op":   {Op: wire.OpRelease, Status: wire.StatusReleased, ID: 1, Key: []byte("jobs")},
		"no request":   {Op: wire.OpError, Status: wire.StatusError, Code: wire.CodeMalformed, Message: []byte("length out of range")},
		"broken frame": {Op: wire.OpAcquire, Status: 'Z', ID: 1, Key: []byte("jobs")},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial()
				spoilt := false
				h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
					if r.Op != wire.OpAcquire || spoilt {
						return false
					}
					spoilt = true
					c.Send(answer)
					return true
				})
				l := h.acquire("jobs") // retried on the other connection
				h.release(l)
				if h.nodes[0].Conns()[0].Alive() && h.nodes[0].Conns()[1].Alive() {
					h.Error("both connections stand")
				}
			})
		})
	}
}

func TestUnknownPushIsIgnored(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, c := range h.nodes[0].Conns() {
			c.Send(wire.Reply{Op: 'Q', Key: []byte("whatever")})
			c.Send(wire.Reply{Op: wire.OpContended, Key: []byte("jobs"), Token: 1, Waiters: 3})
		}
		h.release(h.acquire("jobs"))
		if n := len(h.nodes[0].Conns()); n != 2 {
			h.Errorf("%d connections were made, want 2", n)
		}
	})
}

// One of the two connections drops, or both for two seconds, during a wait, a hold and a release.
func TestCallsSurviveDroppedConnections(t *testing.T) {
	for name, drop := range map[string]func(h *harness){
		"one": func(h *harness) {
			for _, c := range h.nodes[0].Conns() {
				if c.Alive() {
					c.Cut()
					return
				}
			}
		},
		"both": func(h *harness) {
			h.net.SetMode("n1:7620", fakeserver.Refusing)
			h.nodes[0].CutAll()
			time.AfterFunc(2*time.Second, func() { h.net.SetMode("n1:7620", fakeserver.Serving) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.dial(WithReconnect(2 * time.Second)) // by default the second attempt can take 5.1 s, longer than a release is retried
				other := h.table().Take("jobs", time.Hour)
				waiting := h.startAcquire(context.Background(), "jobs", WithLease(time.Hour))
				drop(h)
				time.Sleep(6 * time.Second)
				h.table().End(other, "released")
				got := <-waiting
				if got.err != nil {
					h.Fatal(got.err)
				}
				drop(h)
				time.Sleep(6 * time.Second)
				for _, c := range h.client.Status().Conns {
					if !c.Connected {
						h.Errorf("not connected again: %v", c.Err)
					}
				}
				if err := got.lock.Err(); err != nil {
					h.Error(err)
				}
				h.nodes[0].SetHook(onFirstRequest(wire.OpRelease, func(*fakeserver.Conn, *wire.Request) { drop(h) }))
				began := time.Now()
				h.release(got.lock)
				h.checkElapsed(began, 0, 5*time.Second)
				h.checkAllFree()
			})
		})
	}
}
