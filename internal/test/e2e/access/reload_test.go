package access

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// reload replaces the tokens file, and waits until both nodes have read it.
func (c *cluster) reload(t *testing.T, text string) {
	check(t, os.WriteFile(c.tokensFile, []byte(text), 0o600))
	for _, n := range []*harness.Server{c.active, c.standby} {
		mark := n.Log.Mark()
		n.Signal(syscall.SIGHUP)
		n.Log.AwaitLine(t, "a reload", mark, func(l harness.Line) bool {
			return strings.Contains(l.Text, "event=reload") && !strings.Contains(l.Text, "level=WARN")
		})
	}
}

// openSessions signs in through each interface that keeps its caller between requests. Each of the
// functions that it returns tries to acquire a key, and returns the response. Without a key, a
// connection only waits for what the node sends.
func (c *cluster) openSessions(t *testing.T, who credential) map[string]func(key string) string {
	all := map[string]func(string) string{}
	for name, to := range map[string]*harness.Server{"active ": c.active, "standby ": c.standby} {
		for kind, conn := range map[string]*harness.Conn{"native": dialNative(t, to), "tunnel": dialTunnel(t, to)} {
			conn.RoundTrip(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(who.secret())})
			all[name+kind] = func(key string) string {
				if key != "" {
					conn.Send(harness.Try(key, 0))
				}
				reply := conn.ReadResponse()
				return reply.Outcome() + " " + string(reply.Message)
			}
		}
		cookie, _ := c.signIn(t, to, who)
		all[name+"cookie"] = func(key string) string { return c.do(t, to, "POST /v1/acquire?lease=30&key="+key, cookie).body }

		ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Timeout)
		t.Cleanup(cancel)
		socket, _, err := websocket.Dial(ctx, "ws://"+to.HTTPAddr+"/v1/ws", &websocket.DialOptions{HTTPHeader: tokenHeader(who)})
		check(t, err)
		t.Cleanup(func() { socket.CloseNow() })
		all[name+"WebSocket"] = func(key string) string {
			if key != "" {
				check(t, socket.Write(ctx, websocket.MessageText, fmt.Appendf(nil, `{"op":"acquire","lease":30,"id":1,"key":%q}`, key)))
			}
			return readResponse(ctx, socket)
		}
	}
	return all
}

// Open connections and cookies have the current rights of their token, and end with it. An invalid
// file changes nothing.
func TestReloadedRights(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	sessions := c.openSessions(t, operator)
	line := func(scope, prefix string) string {
		return fmt.Sprintf(`{"name":"alice","scopes":[%q],"prefixes":[%q],"sha256":"%x"}`+"\n", scope, prefix, sha256.Sum256([]byte(operator.secret())))
	}
	for _, step := range []struct{ file, want string }{
		{file: line("lock", "app/"), want: "granted"},
		{file: line("read", "app/"), want: `lacks the "lock" scope`},
		{file: line("lock", "app/") + "invalid", want: `lacks the "lock" scope`},
		{file: line("lock", "other/"), want: `is limited to keys starting with "other/"`},
		{file: line("lock", "app/"), want: "granted"},
	} {
		c.reload(t, step.file)
		for name, acquire := range sessions {
			if got := acquire(fmt.Sprint("app/k", c.fixtures.Add(1))); !strings.Contains(got, step.want) {
				t.Errorf("%s after loading %q: got %q, want %q", name, step.file, got, step.want)
			}
		}
	}
	c.reload(t, "")
	for name, acquire := range sessions {
		if got, want := acquire(""), map[bool]string{false: "revoked", true: noTokenReason}[strings.HasSuffix(name, "cookie")]; !strings.Contains(got, want) {
			t.Errorf("%s after the revocation: got %q, want %q", name, got, want)
		}
	}
}

// A follower that loses the right to read a key while it waits does not get the key's next state.
func TestFollowerLosesItsRights(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	f, keeper, loser := c.shared, credential{"alice", "read", "app"}, credential{"bob", "read", "app"}
	followers := map[credential]*harness.Conn{}
	for _, who := range []credential{keeper, loser} {
		conn := harness.Dial(t, c.active.NativeAddr, who.secret())
		query := wire.Request{Op: wire.OpHolders, Key: []byte(f.held), WaitMS: 60_000}
		query.After = conn.RoundTrip(query).Cursor
		conn.Send(query)
		conn.Ping()
		followers[who] = conn
	}
	text, err := os.ReadFile(c.tokensFile)
	check(t, err)
	c.reload(t, strings.ReplaceAll(string(text), `"bob","scopes":["read"]`, `"bob","scopes":["lock"]`))
	c.do(t, c.active, f.fill("POST /v1/release?key=$HELD&token=$TOKEN"), tokenHeader(operator))
	if got := followers[keeper].ReadResponse(); got.Status != wire.StatusHolders {
		t.Errorf("the control got %+v", got)
	}
	if got := followers[loser].ReadResponse(); !strings.Contains(string(got.Message), `lacks the "read" scope`) || len(got.Holders) > 0 {
		t.Errorf("the other got %+v", got)
	}
}
