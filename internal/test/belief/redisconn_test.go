package belief

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// Replies as redisCall has them. That of a bulk string is "$" and its content.
const redisOK, redisNil, redisZero, redisOne = "+OK", "$-1", ":0", ":1"

const (
	// redisReplyLimit is how long a reply may take after its command was sent, or an earlier one of its
	// connection was served. It is the timeout of redis-py.
	redisReplyLimit = 5 * sec
	// redisDialDelay exceeds the network's delay, so a proxy has read what was sent on a connection
	// before the next one is made.
	redisDialDelay = 4 * ms
)

// redisErrorCodes are those that libraries raise. They take ERR for a lock that is held.
var redisErrorCodes = []string{"-UNAVAILABLE", "-REFUSED", "-NOPERM"}

// redisClient is a Redis library's connection to one proxy, which programs may share. It connects
// again after it was closed.
type redisClient struct {
	w    *world
	host int
	addr string
	idle chan *redisConn // holds the latest connection, or nil, while no command is being sent
}

type redisConn struct {
	*conn
	abandoned chan struct{}
	abandon   func()       // closes the connection and abandoned
	calls     []*redisCall // those without a reply; guarded by world.mu
	servedAt  time.Time    // of the last reply that was not an error; guarded by world.mu
}

// redisCall is a command that was sent.
type redisCall struct {
	conn    *redisConn
	command string // with long arguments cut
	sentAt  time.Time
	arrived chan struct{} // closed when the reply has reached the program

	// Set under world.mu when the proxy has written the whole reply.
	reply     string
	writtenAt time.Time
	reported  bool // the end of the input had not reached the proxy by then
}

func (w *world) newRedisClient(addr string) *redisClient {
	c := &redisClient{w, w.newHost(), addr, make(chan *redisConn, 1)}
	c.idle <- nil
	return c
}

// send writes a command without waiting for its reply. With halfClose, it is the connection's last.
func (c *redisClient) send(halfClose bool, args ...any) *redisCall {
	request, command := fmt.Appendf(nil, "*%d\r\n", len(args)), ""
	for _, arg := range args {
		text := fmt.Sprint(arg)
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(text), text)
		firstLine, _, _ := strings.Cut(text, "\n")
		command += fmt.Sprintf(" %.20s", firstLine)
	}
	rc, usable := <-c.idle, false
	defer func() { c.idle <- rc }()
	if c.w.withLock(func() { usable = rc != nil && !rc.closedForWriting }); !usable {
		if rc = c.dial(); rc == nil {
			return &redisCall{conn: &redisConn{conn: &conn{}, abandon: func() {}}}
		}
	}
	call := &redisCall{conn: rc, command: command[1:], sentAt: time.Now(), arrived: make(chan struct{})}
	c.w.withLock(func() {
		c.w.logLocked("r%d > %s %p: %s", c.host, c.addr, rc, call.command)
		rc.calls = append(rc.calls, call)
	})
	if rc.Write(request); halfClose {
		rc.CloseWrite()
	}
	return call
}

// dial returns a new connection, or nil at the end of the history.
func (c *redisClient) dial() *redisConn {
	time.Sleep(redisDialDelay)
	nc, err := c.w.dial(c.w.ctx, c.host, nil, c.addr)
	if err != nil {
		return nil
	}
	rc := &redisConn{conn: nc.(*conn), abandoned: make(chan struct{})}
	rc.abandon = sync.OnceFunc(func() {
		c.w.log("r%d closes %p", c.host, rc)
		rc.Close()
		close(rc.abandoned)
	})
	// The program gets its replies from the tap. The empty writes that remain still cause a reset after a close.
	c.w.withLock(func() {
		rc.peer.tap = eachFrame(func(_, data []byte) ([]byte, int) { return nil, rc.tapReplyLocked(data) })
	})
	return rc
}

// tapReplyLocked reads a reply as the proxy writes it, because its promises hold for that instant.
// It returns the length of the reply, or 0 if it is not complete yet.
func (rc *redisConn) tapReplyLocked(data []byte) (length int) {
	line, rest, complete := bytes.Cut(data, []byte("\r\n"))
	reply := string(line)
	if complete && line[0] == '$' && reply != redisNil {
		line, rest, complete = bytes.Cut(rest, []byte("\r\n"))
		reply = "$" + string(line)
	}
	if !complete {
		return 0
	}
	w, call := rc.out.w, rc.calls[0]
	rc.calls = rc.calls[1:]
	w.logLocked("r%d < %p: %s", rc.out.from, rc, reply)
	call.reply, call.writtenAt, call.reported = reply, time.Now(), !rc.peer.eof
	if code, _, _ := strings.Cut(reply, " "); !isRedisError(reply) {
		rc.servedAt = call.writtenAt
	} else if !slices.Contains(redisErrorCodes, code) {
		w.failLocked("the proxy replies to %q with %s", call.command, reply)
	}
	rc.peer.out.sendLocked(func() { close(call.arrived) })
	return len(data) - len(rest)
}

func isRedisError(reply string) bool { return strings.HasPrefix(reply, "-") }

// awaitReply returns the reply, or "" if it does not arrive in time or the connection is abandoned.
func (w *world) awaitReply(call *redisCall, timeout time.Duration) string {
	for wait := timeout; ; {
		select {
		case <-call.arrived:
			return call.reply
		case <-time.After(wait):
			if timeout >= redisReplyLimit {
				if wait = w.checkReplyLimit(call); wait > 0 {
					continue
				}
			}
		case <-call.conn.abandoned:
		case <-w.ctx.Done():
		}
		return ""
	}
}

// checkReplyLimit is for a call that has waited for redisReplyLimit. It returns the time that the call
// has left because earlier commands were served meanwhile, and fails if there is none.
func (w *world) checkReplyLimit(call *redisCall) (left time.Duration) {
	w.withLock(func() {
		if left = time.Until(call.conn.servedAt.Add(redisReplyLimit)); left <= 0 {
			w.failLocked("the proxy does not reply to %q within %v (half-closed by the program: %v, by the proxy: %v)",
				call.command, redisReplyLimit, call.conn.closedForWriting, call.conn.eof)
		}
	})
	return left
}
