package native

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/node/nodetest"
	"holdfast/wire"
)

// gated is a server whose answers wait for open.
type gated struct {
	*fixture
	journal nodetest.Gate
}

func newGated(t *testing.T, change ...func(*node.Config, *Config)) *gated {
	g := new(gated)
	g.fixture = start(t, inMemory, append(change, func(n *node.Config, _ *Config) { n.Journal, n.JournalFirst = &g.journal, true })...)
	return g
}

func (g *gated) open() {
	synctest.Wait()
	g.journal.Open(g.node)
	synctest.Wait()
}

// sends writes requests in one packet while the gate is shut, and returns what
// is read once it is open.
func (g *gated) sends(c *client, reqs ...wire.Request) []wire.Reply {
	g.t.Helper()
	c.send(reqs...)
	synctest.Wait()
	if early := c.take(); len(early) > 0 {
		g.t.Errorf("read before the gate was open: %v", early)
	}
	g.open()
	return c.take()
}

func cancelOf(id, target uint32) wire.Request {
	return wire.Request{Op: wire.OpCancel, ID: id, Target: target}
}

// coded is outcomes with the codes of errors.
func coded(replies []wire.Reply) string {
	var s []string
	for _, r := range replies {
		one := outcomes([]wire.Reply{r})
		if r.Code != 0 {
			one = fmt.Sprintf("%s %d", one, r.Code)
		}
		s = append(s, one)
	}
	return strings.Join(s, ", ")
}

// What a cancel means is known as soon as it is decided, whether or not the
// client was told anything; its answer comes after that of the acquire.
func TestCancelWhileAnswersWait(t *testing.T) {
	for name, apart := range map[string]bool{"one packet": false, "two packets": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				g := newGated(t)
				a, b := g.greet("a"), g.greet("b")
				token := g.sends(a, acquireOf(1, "k"))[0].Token
				waits := acquireOf(5, "k")
				waits.Ticket[0] = 1 // else no standby needs to know of it, and nothing has to wait
				var got []wire.Reply
				if apart {
					b.send(waits)
					synctest.Wait()
					got = g.sends(b, cancelOf(6, 5))
				} else {
					got = g.sends(b, waits, cancelOf(6, 5))
				}
				if got, want := outcomes(got), "acquire withdrawn, cancel cancelled"; got != want {
					t.Errorf("read %q, want %q", got, want)
				}
				if got := outcomes(g.sends(a, releaseOf(2, "k", token), tryOf(3, "k"))); got != "release released, acquire granted" {
					t.Errorf("the acquire stayed in line: %q", got)
				}
				if got, want := outcomes(g.sends(b, acquireOf(7, "free"), cancelOf(8, 7))), "acquire granted, cancel nothing pending"; got != want {
					t.Errorf("read %q, want %q", got, want)
				}
			})
		})
	}
}

// In ordered mode what the connection answers by itself stays behind what waits,
// and so do errors about other requests.
func TestOrderWhileAnswersWait(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		g := newGated(t, func(_ *node.Config, c *Config) { c.MaxPending = 3 })
		a, b := g.greet("a"), g.greet("b")
		token := g.sends(a, acquireOf(1, "k"))[0].Token
		bad := acquireOf(0, "free")
		bad.Flags = 64
		badRelease := releaseOf(0, "free", 1)
		badRelease.Flags = 64
		got := coded(g.sends(b, acquireOf(0, "free"), bad, tryOf(0, "free"), releaseOf(0, "free", 1), badRelease))
		if want := "acquire granted, acquire error 4, acquire not granted, release not holder, release error 4"; got != want {
			t.Errorf("read %q, want %q", got, want)
		}

		// There is room for three that wait: the fourth is refused, behind them.
		repeat := acquireOf(0, "k")
		repeat.Flags, repeat.Ticket[0] = wire.FlagRetry, 1
		if got := g.sends(b, acquireOf(0, "k"), repeat, tryOf(0, "k"), acquireOf(0, "k"), tryOf(0, "k")); len(got) > 0 {
			t.Errorf("read %v before its turn", got)
		}
		g.sends(a, releaseOf(2, "k", token))
		if got, want := coded(b.take()), "acquire granted, acquire error 4, acquire not granted, acquire error 5, acquire error 5"; got != want {
			t.Errorf("read %q, want %q", got, want)
		}
	})
}

// endsAfter is a connection whose client closes its side after so many bytes, and reads on.
type endsAfter struct {
	net.Conn
	left int
}

func (c *endsAfter) Read(p []byte) (int, error) {
	if c.left == 0 {
		return 0, io.EOF
	}
	n, err := c.Conn.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

// script sends a hello, requests, other bytes and the end of input at once.
func (g *gated) script(behind string, requests ...wire.Request) *client {
	g.t.Helper()
	b := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte("script")})
	for _, r := range requests {
		b = wire.AppendRequest(b, &r)
	}
	b = append(b, behind...)
	near, far := net.Pipe()
	g.ln.(*memoryListener).conns <- &endsAfter{far, len(b)}
	c := g.read(near, "script")
	c.sendBytes(b)
	synctest.Wait()
	return c
}

// Who sends requests and the end of input at once, as nc does, or something malformed behind them,
// gets the answers all the same. What waits in line leaves it at once.
func TestEndWhileAnswersWait(t *testing.T) {
	for name, tc := range map[string]struct{ behind, want string }{
		"end of input": {"", "hello welcome, acquire granted, acquire not granted, release not holder"},
		"malformed":    {"\xff\xff\xff\xff", "hello welcome, acquire granted, acquire not granted, release not holder, error error 1"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				g := newGated(t)
				a := g.greet("a")
				token := g.sends(a, acquireOf(1, "k"))[0].Token
				c := g.script(tc.behind, acquireOf(1, "free"), tryOf(2, "k"), acquireOf(3, "k"), releaseOf(4, "k", 1))
				if n := g.node.Status().Stats.Waiters; n != 0 {
					t.Errorf("%d wait in line for a client that is gone", n)
				}
				g.open()
				replies, _ := c.ended()
				if got := coded(replies); got != tc.want {
					t.Errorf("read %q, want %q", got, tc.want)
				}
				if got := outcomes(g.sends(a, releaseOf(2, "k", token), tryOf(3, "k"), tryOf(4, "free"))); got != "release released, acquire granted, acquire not granted" {
					t.Errorf("afterwards: %q", got)
				}
			})
		})
	}
}

// Such a client is not kept for ever. A grant that it was not told is withdrawn.
func TestEndWhileAnswersNeverCome(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		g := newGated(t)
		began := time.Now()
		c := g.script("", acquireOf(1, "free"))
		replies, _ := c.ended()
		if got := outcomes(replies); got != "hello welcome" {
			t.Errorf("read %q", got)
		}
		if took := time.Since(began); took != g.srv.cfg.FlushTimeout {
			t.Errorf("closed after %v", took)
		}
		g.open()
		if got := outcomes(g.sends(g.greet("a"), acquireOf(1, "free"))); got != "acquire granted" {
			t.Errorf("read %q", got)
		}
	})
}

// The end of the server does not wait for the gate.
func TestKillWhileAnswersWait(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		g := newGated(t)
		began := time.Now()
		g.script("", acquireOf(1, "free"))
		g.stop()
		if took := time.Since(began); took > 0 {
			t.Errorf("it took %v", took)
		}
	})
}

// Clients count a lease from their latest answered request. If a pong overtook a grant that a
// stalled node has already decided, they would overestimate the lease by the length of the stall.
func TestPongWaitsForTheDecisionInProgress(t *testing.T) {
	f := start(t, inMemory) // not in a bubble: synctest cannot wait for a mutex
	c := f.greet("a")
	f.node.BeginConfirm(0, func(bool) { // runs under the mutex of the node
		c.send(wire.Request{Op: wire.OpPing, ID: 1})
		time.Sleep(50 * time.Millisecond)
		if early := c.take(); len(early) > 0 {
			t.Fatalf("got %v during the stall", early)
		}
	})
	if r := c.next(); r.Status != wire.StatusPong {
		t.Errorf("got %v", r)
	}
}
