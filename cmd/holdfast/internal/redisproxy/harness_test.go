package redisproxy

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/client/holdfasttest/rafttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

const (
	releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`
	extendScript  = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) else return 0 end`
	// obtainScript takes all keys or, if they already have its value, extends them.
	obtainScript = `
		local pairs = {}
		for _, key in ipairs(KEYS) do table.insert(pairs, key); table.insert(pairs, ARGV[1]) end
		if redis.call("msetnx", unpack(pairs)) ~= 1 then
			for _, key in ipairs(KEYS) do
				if redis.call("getrange", key, 0, -1) ~= string.sub(ARGV[1], 1) then return false end
			end
			redis.call("mset", unpack(pairs))
		end
		for _, key in ipairs(KEYS) do redis.call("pexpire", key, ARGV[2]) end
		return redis.status_reply("OK")`
)

// inBubble runs a test in virtual time, against a Raft cluster.
func inBubble(t *testing.T, test func(t *testing.T, s *holdfasttest.Server, p *testProxy)) {
	synctest.Test(t, func(t *testing.T) {
		s := rafttest.NewCluster(t, 3)
		test(t, s, startProxy(t, s, Config{}))
	})
}

type testProxy struct {
	*Proxy
	t        testing.TB
	lastConn *conn
	lastID   int64
	link     *link // set by withDelay
}

func startProxy(t testing.TB, s *holdfasttest.Server, cfg Config) *testProxy {
	return startProxyWith(t, s.Client(), cfg)
}

func startProxyWith(t testing.TB, c *client.Client, cfg Config) *testProxy {
	cfg.Prefix = "redis/"
	p := New(cfg, c)
	if err := p.cluster.client.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &testProxy{Proxy: p, t: t}
}

// connect returns a connection in memory, whose writes block until they are read.
func (p *testProxy) connect() *redisConn {
	near, far := net.Pipe()
	return p.serveConn(near, far)
}

// connectLikeTCP returns a connection in memory with buffers and resets.
func (p *testProxy) connectLikeTCP() *redisConn {
	a, b := newBuffer(), newBuffer()
	return p.serveConn(&fakeTCP{in: a, out: b}, &fakeTCP{in: b, out: a})
}

func (p *testProxy) serveConn(near, far net.Conn) *redisConn {
	var served sync.WaitGroup
	p.lastID++
	c := newConn(p.Proxy, far, p.lastID)
	p.lastConn = c
	served.Go(func() { c.serve(context.Background()) })
	p.t.Cleanup(served.Wait)
	return newRedisConn(p.t, near)
}

// listen serves on a loopback port until ctx or the test ends.
func (p *testProxy) listen(ctx context.Context) (addr string) {
	ln, err := p.cfg.Listen("127.0.0.1:0")
	if err != nil {
		p.t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { p.Serve(ctx, ln) })
	p.t.Cleanup(served.Wait)
	return ln.Addr().String()
}

// interrupted runs a command, and calls meanwhile between its reads and the commit that follows them.
// The command is in no queue with others, as if it ran at another proxy.
func (p *testProxy) interrupted(meanwhile func(), args ...string) string {
	r := newConn(p.Proxy, nil, 0).newRequest(args)
	r.conn, r.received = newConn(p.Proxy, nil, 0), moment{at: time.Now()}
	r.arrived = moment{time.Now(), math.MaxUint64}
	r.turn = newKeyOrder().enqueue(r)
	op, once := r.op, sync.OnceFunc(meanwhile)
	r.op = func(v *view) any {
		reply := op(v)
		if len(v.known) > 0 && len(v.unread) == 0 {
			once()
		}
		return reply
	}
	ctx, stop := r.withDeadline()
	defer stop()
	if err := r.execute(ctx); err != nil {
		r.reply = toErrorReply(err)
	}
	text, _ := readReply(bufio.NewReader(bytes.NewReader(resp.AppendReply(nil, r.reply, 2))))
	return text
}

// redisConn is a Redis client that shows replies as text: see readReply.
type redisConn struct {
	net.Conn
	t testing.TB
	r *bufio.Reader
}

func newRedisConn(t testing.TB, nc net.Conn) *redisConn {
	t.Cleanup(func() { nc.Close() })
	return &redisConn{nc, t, bufio.NewReader(nc)}
}

func dial(t testing.TB, addr string) *redisConn {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return newRedisConn(t, nc)
}

func encodeCommand(args ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

// send ignores a failed write, which shows in the reply.
func (c *redisConn) send(args ...string) { c.Write(encodeCommand(args...)) }

// pipeline sends commands, each split at its spaces, in one write.
func (c *redisConn) pipeline(commands ...string) {
	var b []byte
	for _, command := range commands {
		b = append(b, encodeCommand(strings.Fields(command)...)...)
	}
	c.Write(b)
}

// wantReplies checks the next replies: see wantReply.
func (c *redisConn) wantReplies(want ...string) {
	c.t.Helper()
	for i, w := range want {
		wantReply(c.t, fmt.Sprint("reply ", i), c.receive(), w)
	}
}

// receive returns the next reply, or "closed".
func (c *redisConn) receive() string {
	c.SetReadDeadline(time.Now().Add(time.Minute))
	reply, err := readReply(c.r)
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		c.t.Error(err)
	} else if err != nil {
		return "closed"
	}
	return reply
}

func (c *redisConn) do(args ...string) string {
	c.send(args...)
	return c.receive()
}

// want checks the reply to a command: see wantReply.
func (c *redisConn) want(want string, args ...string) {
	c.t.Helper()
	wantReply(c.t, fmt.Sprintf("%.60q", args), c.do(args...), want)
}

// wantTTL checks that the PTTL of key is at most 200 ms below want.
func (c *redisConn) wantTTL(key string, want int) {
	c.t.Helper()
	if got, _ := strconv.Atoi(c.do("pttl", key)[1:]); got > want || got < want-200 {
		c.t.Errorf("PTTL %s: %d, want %d", key, got, want)
	}
}

// wantReply checks a reply. If want is an error, the reply must be one that contains its text.
func wantReply(t testing.TB, what, got, want string) {
	t.Helper()
	if got != want && !(strings.HasPrefix(want, "-") && strings.HasPrefix(got, "-") && strings.Contains(got, want[1:])) {
		t.Errorf("%s: got %.300q, want %q", what, got, want)
	}
}

// readReply returns a reply as its first line, except that a string is "$" and its content, and that
// elements follow their count, separated by spaces.
func readReply(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", err
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$':
		if n < 0 {
			return "nil", nil
		}
		b := make([]byte, n+2)
		_, err = io.ReadFull(r, b)
		return "$" + string(b[:n]), err
	case '%':
		n *= 2
		fallthrough
	case '*':
		for ; n > 0 && err == nil; n-- {
			var element string
			element, err = readReply(r)
			line += " " + element
		}
	}
	return line, err
}
