package access

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// clientInterface is one way in which requests reach the active node.
type clientInterface struct {
	name       string
	operations []operation
	send       sender
	wording
}

// sender sends one request with who's auth token, and returns the response as text.
type sender func(t *testing.T, f *fixture, who credential, request string) string

// wording holds the parts of an interface's refusals that are its own.
type wording struct {
	unauthenticated, forbidden string // the status or code
	noToken, wrongToken        string // the reasons
}

const (
	noTokenReason    = "requires an auth token"
	wrongTokenReason = "unknown auth token"
)

var (
	nativeWording = wording{"error 2 ", "error 3 ", noTokenReason, wrongTokenReason}
	httpWording   = wording{"401 ", "403 ", noTokenReason, wrongTokenReason}
	pageWording   = wording{"401 ", "403 ", `name="token"`, wrongTokenReason}
	socketWording = wording{"401 ", `"code":"not-allowed"`, "expected a hello with an auth token", wrongTokenReason}
	helloWording  = wording{"4401 ", `"code":"not-allowed"`, "not authenticated", "not authenticated"}
	redisWording  = wording{"-NOPERM ", "-NOPERM ", noTokenReason, wrongTokenReason}
)

// interfaces returns each interface of both nodes, and the Redis proxy.
func (c *cluster) interfaces(t *testing.T) []clientInterface {
	all := []clientInterface{{"Redis proxy", redisOperations, c.overRedis(t), redisWording}}
	for prefix, to := range map[string]*harness.Server{"": c.active, "forwarded ": c.standby} {
		signIn := func(t *testing.T, _ *fixture, who credential, _ string) string {
			cookie, response := c.signIn(t, to, who)
			if (cookie != nil) != (response.status == http.StatusSeeOther) {
				t.Errorf("status %d with the cookie %q", response.status, cookie)
			}
			return response.String()
		}
		all = append(all, []clientInterface{
			{prefix + "native", nativeOperations, overNative(to, dialNative), nativeWording},
			{prefix + "tunnel", nativeOperations, overNative(to, dialTunnel), nativeWording},
			{prefix + "HTTP", apiOperations, c.overHTTP(to, tokenHeader), httpWording},
			{prefix + "WebSocket with a header", socketOperations, overSocket(to, false), socketWording},
			{prefix + "WebSocket with a hello", socketOperations, overSocket(to, true), helloWording},
			{prefix + "dashboard with a header", dashboardOperations, c.overHTTP(to, bearerHeader), pageWording},
			{prefix + "dashboard with a cookie", slices.DeleteFunc(slices.Clone(dashboardOperations), isPublic), c.withCookie(to), pageWording},
			{prefix + "sign-in", []operation{signInOperation}, signIn, httpWording},
		}...)
	}
	return all
}

func isPublic(op operation) bool { return op.scope == public }

func bearerHeader(who credential) http.Header {
	return http.Header{"Authorization": {"Bearer " + who.secret()}}
}

func dialNative(t *testing.T, to *harness.Server) *harness.Conn {
	return harness.DialRaw(t, to.NativeAddr)
}

func dialTunnel(t *testing.T, to *harness.Server) *harness.Conn {
	socket, _, err := websocket.Dial(t.Context(), "ws://"+to.HTTPAddr+"/v1/native", &websocket.DialOptions{Subprotocols: []string{"holdfast.native.v1"}})
	check(t, err)
	return harness.NewConn(t, websocket.NetConn(context.Background(), socket, websocket.MessageBinary))
}

func overNative(to *harness.Server, dial func(*testing.T, *harness.Server) *harness.Conn) sender {
	return func(t *testing.T, f *fixture, who credential, request string) string {
		words := append(strings.Fields(request), "", "")
		frame := wire.Request{Op: wire.Op(request[0]), Key: []byte(words[1]), Token: f.token, Target: f.waitID, LeaseMS: 300_000}
		if words[2] != "" {
			nativeFlags[words[2]](&frame, f)
		}
		conn := dial(t, to)
		reply := conn.RoundTrip(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(who.secret())})
		if reply.Status == wire.StatusWelcome {
			reply = conn.RoundTrip(frame)
		} else {
			conn.Net.Write(wire.AppendRequest(nil, &frame))
			if next, err := harness.ReadReply(conn.Reader); err == nil {
				t.Errorf("a request after the refused hello got %+v", next)
			}
		}
		if reply.Status == wire.StatusError {
			return fmt.Sprintf("error %d %s", reply.Code, reply.Message)
		}
		return fmt.Sprintf("status %c", byte(reply.Status))
	}
}

func (c *cluster) overHTTP(to *harness.Server, headerOf func(credential) http.Header) sender {
	return func(t *testing.T, _ *fixture, who credential, request string) string {
		return c.doWithHead(t, to, request, headerOf(who))
	}
}

// withCookie signs in first. If that is refused, it returns the refusal.
func (c *cluster) withCookie(to *harness.Server) sender {
	return func(t *testing.T, _ *fixture, who credential, request string) string {
		cookie, response := c.signIn(t, to, who)
		if cookie == nil && who != noToken {
			return response.String()
		}
		return c.doWithHead(t, to, request, cookie)
	}
}

// doWithHead is do, and also checks that a HEAD gets the same status as a GET.
func (c *cluster) doWithHead(t *testing.T, to *harness.Server, request string, header http.Header) string {
	response := c.do(t, to, request, header)
	if target, isGet := strings.CutPrefix(request, "GET "); isGet {
		if head := c.do(t, to, "HEAD "+target, header); head.status != response.status {
			t.Errorf("HEAD gets %d, and GET %d", head.status, response.status)
		}
	}
	return response.String()
}

// overSocket sends the request with the ID 1. For operations that are silent on success, it adds a
// ping with the ID 2.
func overSocket(to *harness.Server, inHello bool) sender {
	return func(t *testing.T, f *fixture, who credential, request string) string {
		op, fields, _ := strings.Cut(request, " ")
		header, messages := tokenHeader(who), []string{fmt.Sprintf(`{"op":%q,"id":1%s}`, op, fields)}
		if inHello {
			header, messages = nil, slices.Insert(messages, 0, fmt.Sprintf(`{"op":"hello","auth":%q}`, who.secret()))
		}
		if strings.HasSuffix(op, "watch") {
			messages = append(messages, `{"op":"ping","id":2}`)
		}
		return f.cluster.exchange(t, to, header, messages...)
	}
}

// exchange opens a WebSocket and sends messages. It returns the first response, or else the reason
// why the socket was refused or closed.
func (c *cluster) exchange(t *testing.T, to *harness.Server, header http.Header, messages ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	socket, response, err := websocket.Dial(ctx, "ws://"+to.HTTPAddr+"/v1/ws", &websocket.DialOptions{HTTPClient: c.http, HTTPHeader: header})
	if err != nil && response != nil {
		body, _ := io.ReadAll(response.Body)
		return fmt.Sprintf("%d %s", response.StatusCode, unescape(string(body)))
	}
	check(t, err)
	t.Cleanup(func() { socket.CloseNow() })
	for _, message := range messages {
		socket.Write(ctx, websocket.MessageText, []byte(message)) // if it fails, the read tells why
	}
	return readResponse(ctx, socket)
}

func readResponse(ctx context.Context, socket *websocket.Conn) string {
	for {
		_, text, err := socket.Read(ctx)
		if err != nil {
			return fmt.Sprintf("%d %v", websocket.CloseStatus(err), err)
		}
		if strings.HasPrefix(string(text), `{"id":`) {
			return unescape(string(text))
		}
	}
}
