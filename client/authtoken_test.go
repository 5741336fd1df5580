package client

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// dialWithRotation connects with the auth token "old", and returns a function that replaces it.
func (h *harness) dialWithRotation() (replace func(token string)) {
	var current atomic.Value
	current.Store("old")
	h.dial(WithAuthTokenFunc(func() string { return current.Load().(string) }))
	return func(token string) { current.Store(token) }
}

// refuseOpenConns makes the node refuse all further requests on the connections that are open now.
func (h *harness) refuseOpenConns() {
	open := make(map[*fakeserver.Conn]bool)
	for _, c := range h.nodes[0].Conns() {
		open[c] = true
	}
	h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		if open[c] {
			c.Reply(r, wire.Reply{Status: wire.StatusError, Code: wire.CodeNotAllowed, Message: []byte("revoked")})
		}
		return open[c]
	})
}

// revoke makes the node refuse the token "old" in a hello, and sends the frame with which a node closes
// the connections of a revoked token.
func (h *harness) revoke() {
	h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		refused := r.Op == wire.OpHello && string(r.Auth) == "old"
		if refused {
			c.Reply(r, wire.Reply{Status: wire.StatusError, Code: wire.CodeUnauthenticated, Message: []byte("auth: unknown auth token")})
		}
		return refused
	})
	for _, c := range h.nodes[0].Conns() {
		c.Send(wire.Reply{Op: wire.OpError, Status: wire.StatusError, Code: wire.CodeUnauthenticated, Message: []byte("revoked")})
	}
	synctest.Wait()
}

// A node refuses requests between revoking a token and closing its connections.
func TestRequestRefusedForReplacedTokenIsRepeated(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		replace := h.dialWithRotation()
		h.refuseOpenConns()
		_, err := h.client.TryAcquire(h.Context(), "k")
		h.checkErr(err, ErrUnauthorized)

		replace("new")
		began := time.Now()
		h.release(h.acquire("k"))
		h.checkElapsed(began, 0, minRedialInterval+2*delayAfterDrop)
	})
}

func TestRevocationEndsWaitsUnlessTokenWasReplaced(t *testing.T) {
	for token, want := range map[string]string{"old": "revoked|unknown auth token", "new": "", strings.Repeat("x", 1<<16): "the limit is 4096"} {
		inBubble(t, 1, func(h *harness) {
			replace := h.dialWithRotation()
			held := h.acquire("k")
			waiter := h.startAcquire(h.Context(), "k", WithWait(time.Minute))
			replace(token)
			began := time.Now()
			h.revoke()
			if want == "" {
				h.release(held)
			}
			got := <-waiter
			h.checkElapsed(began, 0, time.Second)
			if want == "" && got.err != nil || want != "" && (!isRefusal(got.err) || !regexp.MustCompile(want).MatchString(got.err.Error())) {
				h.Errorf("token %.10s: got %v, want %q", token, got.err, want)
			}
		})
	}
}

func TestNewFromEnvReloadsTheTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(strings.Repeat("x", maxAuthBytes+1))
	if _, err := configFromEnv(t, []string{"AUTH_TOKEN_FILE=" + file}); err == nil {
		t.Error("a token that is too long was accepted")
	}
	write("old")
	cfg, err := configFromEnv(t, []string{"AUTH_TOKEN_FILE=" + file})
	if err != nil {
		t.Fatal(err)
	}
	write("new")
	if got := cfg.authToken(); got != "new" {
		t.Errorf("the token is %q", got)
	}
}
