package native

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/wire"
)

// lockTokens returns auth tokens whose secrets are their names.
func lockTokens(names ...string) (tokens []auth.Token) {
	for _, name := range names {
		tokens = append(tokens, auth.Token{Name: name, Hash: auth.HashOf([]byte(name)), Scope: auth.Lock})
	}
	return tokens
}

// startWithAuth starts a server with the tokens "a" and "b", and returns its log too.
func startWithAuth(t *testing.T) (*fixture, *strings.Builder) {
	log := new(strings.Builder)
	return startFixture(t, inMemory, func(_ *node.Config, cfg *Config) {
		cfg.Auth, cfg.Logger = auth.NewGuard(lockTokens("a", "b")), slog.New(slog.NewTextHandler(log, nil))
	}), log
}

func (f *fixture) sayHello(secret string) *client {
	c := f.connect(secret)
	c.send(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(secret)})
	synctest.Wait()
	return c
}

// A refused hello ends the connection with its reason, and is logged without the token.
func TestRefusedHello(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f, log := startWithAuth(t)
		expect := func(secret string, code wire.Code, reason string) {
			t.Helper()
			replies, _ := f.sayHello(secret).waitForClose()
			if len(replies) != 1 || replies[0].Code != code || !strings.HasPrefix(string(replies[0].Message), "auth: "+reason) {
				t.Fatalf("%q got %v", secret, replies)
			}
		}
		expect("", wire.CodeUnauthenticated, "this node requires an auth token")
		for i := range 20 {
			expect(fmt.Sprint("guess", i), wire.CodeUnauthenticated, "unknown auth token")
		}
		expect("a", wire.CodeLimit, "too many different wrong auth tokens")
		if text := log.String(); !strings.Contains(text, `msg="authentication failed" event=auth remote=pipe err="unknown auth token"`) || strings.Contains(text, "guess") {
			t.Errorf("logged %s", text)
		}
	})
}

func expectRevoked(t *testing.T, c *client) {
	t.Helper()
	synctest.Wait()
	if got := c.takeReplies(); outcomes(got) != "hello welcome, error error" || string(got[1].Message) != "auth: the token of this connection was revoked" {
		t.Errorf("%s got %v", c.name, got)
	}
}

// A revocation closes the connections of its token and no others, however long they then stay idle.
func TestRevokeCallers(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f, log := startWithAuth(t)
		a, b := f.sayHello("a"), f.sayHello("b")
		f.srv.cfg.Auth.Replace(lockTokens("b"))
		f.srv.RevokeCallers()
		expectRevoked(t, a)
		time.Sleep(2 * f.srv.cfg.HelloTimeout)
		b.send(tryRequest(1, "k"))
		if synctest.Wait(); outcomes(b.takeReplies()) != "hello welcome, acquire granted" {
			t.Error("the other connection does not work")
		}
		if text := log.String(); strings.Count(text, "event=auth") != 1 || !strings.Contains(text, `identity=a remote=pipe err="auth token \"a\" is revoked"`) {
			t.Errorf("logged %s", text)
		}
	})
}

// A revocation during the hello may not find the connection, which must then notice it itself.
func TestRevocationDuringTheHello(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f, _ := startWithAuth(t)
		f.srv.activeNode = func() node.ActiveNode {
			f.srv.cfg.Auth.Replace(nil)
			return f.node.Active()
		}
		expectRevoked(t, f.sayHello("a"))
	})
}

// The welcome is followed by "moved" only if the node stepped down in between.
func TestRoleChangeDuringTheHello(t *testing.T) {
	for _, here := range [][2]bool{{true, true}, {true, false}, {false, true}, {false, false}} {
		withFakeClock(t, func(t *testing.T) {
			f, calls := startFixture(t, inMemory), 0
			f.srv.activeNode = func() node.ActiveNode {
				calls++
				return node.ActiveNode{Name: "n1", Here: here[min(calls, 2)-1]}
			}
			if got := f.sayHello("").takeReplies(); (len(got) == 2 && got[1].Op == wire.OpMoved) != (here == [2]bool{true, false}) {
				t.Errorf("active %v: %s", here, outcomes(got))
			}
		})
	}
}

func TestWelcomeMarksATunnel(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, func(_ *node.Config, cfg *Config) { cfg.HTTP = "n1:7621 #id" })
		near, far := net.Pipe()
		f.srv.ServeTunnel(far)
		for c, want := range map[*client]string{f.newClient(near, "tunnel"): "n1:7621 tunnel #id", f.connect("direct"): "n1:7621 #id"} {
			c.send(wire.Request{Op: wire.OpHello, Version: wire.Version})
			if got := string(c.nextReply().HTTP); got != want {
				t.Errorf("%s: got %q, want %q", c.name, got, want)
			}
		}
	})
}

func TestWrongPortMessage(t *testing.T) {
	for cfg, want := range map[*Config]string{
		{}:                   "This port speaks Holdfast's native protocol.\n",
		{TLS: &tls.Config{}}: "This port speaks Holdfast's native protocol over TLS.\n",
		{HTTPHint: "n1:1"}:   "This port speaks Holdfast's native protocol, HTTP is served at n1:1.\n",
	} {
		if got := (&Server{cfg: *cfg}).wrongPortMessage(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// It takes four bytes to tell the protocol, and both bytes of a record's header to take it for TLS.
func TestFirstBytes(t *testing.T) {
	for first, want := range map[string]string{"\x16\x03\x01\x00": "text", "\x16\x02\x01\x00": "error error", "\x17\x03\x01\x00": "error error", "\x16\x03\x01": ""} {
		withFakeClock(t, func(t *testing.T) {
			c := startFixture(t, inMemory).connect("c")
			c.sendBytes([]byte(first))
			synctest.Wait()
			got := outcomes(c.takeReplies())
			if len(c.nonFrameBytes) > 0 {
				got += "text"
			}
			if got != want {
				t.Errorf("%q got %q, want %q", first, got, want)
			}
		})
	}
}
