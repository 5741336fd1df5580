package web

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
)

// TestWebSocketScripts runs the scripts in testdata/ws. A script is a session over /v1/ws in fake
// time, with everything that the server sends. Each step is followed by "----" and its expected
// output:
//
//	config WORD…      (once, first) see parseScriptConfig
//	open NAME         connect; the lines below it are
//	: Header: value   its headers
//	send NAME TEXT    send a message; {OTHER} is the last token that OTHER received, {pad N} is N letters
//	bytes NAME HEX    send a binary message
//	cut NAME          break the connection
//	bye NAME          the client closes normally
//	advance 5s        advance the clock
//	active NAME URL…  set the active node, as seen by this one
//	leave             tell the node to shut down and give up its role
//	stop              the server closes its WebSockets
//	note TYPE TEXT    add a notice to the event feed
//	pool KEY NAME     add a resource to a pool
//	look KEY          print a key's holders and waiters
//
// A step prints what each client has received since the previous one.
func TestWebSocketScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/ws/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts found", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runWSScript(t, file) })
		})
	}
}

func runWSScript(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	steps, tail := parseScript(string(text))
	r := newWSScriptRunner(t, steps)
	defer r.close()
	var out strings.Builder
	for _, s := range steps {
		got := r.runStep(s.lines)
		fmt.Fprintf(&out, "%s%s\n----\n%s\n", s.leadingComments, strings.Join(s.lines, "\n"), got)
		if got != s.want && !*rewriteGolden {
			t.Errorf("%s\ngot:\n%swant:\n%s", strings.Join(s.lines, "\n"), got, s.want)
		}
	}
	if *rewriteGolden {
		if err := os.WriteFile(file, []byte(strings.TrimRight(out.String()+tail, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

type wsScriptRunner struct {
	t       *testing.T
	fixture *pipeServer
	clients []*wsClient
}

// wsClient is a script's client, which records every message that it receives.
type wsClient struct {
	name string
	ws   *websocket.Conn
	nc   net.Conn
	done chan struct{}

	mu            sync.Mutex // guards the fields below
	receivedLines []string
	lastToken     string
}

func newWSScriptRunner(t *testing.T, steps []scriptStep) *wsScriptRunner {
	var words []string
	if first := steps[0].lines[0]; strings.HasPrefix(first, "config") {
		words = strings.Fields(first)[1:]
	}
	cfg, table := parseScriptConfig(t, words, nil)
	return &wsScriptRunner{t: t, fixture: newPipeServerWithTable(t, cfg, table)}
}

func (r *wsScriptRunner) close() {
	r.fixture.shutdown()
	for _, c := range r.clients {
		c.ws.CloseNow()
		<-c.done
	}
}

func (r *wsScriptRunner) runStep(lines []string) string {
	verb, rest, _ := strings.Cut(lines[0], " ")
	name, text, _ := strings.Cut(rest, " ")
	switch verb {
	case "config":
	case "open":
		if rejection := r.open(name, lines[1:]); rejection != "" {
			return rejection
		}
	case "send":
		r.send(name, websocket.MessageText, []byte(r.expandPlaceholders(text)))
	case "bytes":
		r.send(name, websocket.MessageBinary, []byte(text))
	case "cut":
		r.findClient(name).nc.Close()
	case "bye":
		r.findClient(name).ws.Close(websocket.StatusNormalClosure, "")
	case "advance":
		d, err := time.ParseDuration(rest)
		if err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(d)
	case "active":
		at := node.ActiveNode{Name: name, Native: name + ":7620", HTTP: strings.Fields(text)}
		r.fixture.server.activeNode = func() node.ActiveNode { return at }
	case "leave":
		r.fixture.server.node.BeginLeave()
	case "stop":
		r.fixture.server.webSockets.Shutdown(r.t.Context())
	case "note":
		kind, _ := feed.TypeOf(name)
		r.fixture.server.node.Note(feed.Notice{Type: kind, Text: text})
	case "pool":
		r.fixture.server.runCommand(nil, locks.Origin{Owner: "admin"}, locks.Command{Op: locks.OpAddResources, Key: []byte(name), Resources: []string{text}})
	case "look":
		return r.describeKey(rest)
	default:
		r.t.Fatalf("unknown step %q", lines[0])
	}
	synctest.Wait()
	return r.drainReceived()
}

func (r *wsScriptRunner) describeKey(key string) string {
	v, _, _ := r.fixture.server.node.View([]byte(key), 10, 10)
	var out strings.Builder
	for _, h := range v.Holders {
		fmt.Fprintf(&out, "held by %s from %s for %v\n", h.Origin.Owner, h.Origin.Transport, h.Lease)
	}
	for _, w := range v.Waiters {
		fmt.Fprintf(&out, "waits %d: %s connected %v\n", w.Position, w.Origin.Owner, w.Connected)
	}
	return out.String()
}

func (r *wsScriptRunner) findClient(name string) *wsClient {
	for _, c := range r.clients {
		if c.name == name {
			return c
		}
	}
	r.t.Fatalf("no client is called %q", name)
	return nil
}

var padPattern = regexp.MustCompile(`\{pad ([0-9]+)\}`)

func (r *wsScriptRunner) expandPlaceholders(text string) string {
	for _, c := range r.clients {
		c.mu.Lock()
		if c.lastToken != "" {
			text = strings.ReplaceAll(text, "{"+c.name+"}", c.lastToken)
		}
		c.mu.Unlock()
	}
	return padPattern.ReplaceAllStringFunc(text, func(s string) string {
		var n int
		fmt.Sscanf(s, "{pad %d}", &n)
		return strings.Repeat("x", n)
	})
}

func (r *wsScriptRunner) send(name string, kind websocket.MessageType, text []byte) {
	c := r.findClient(name)
	if err := c.ws.Write(context.Background(), kind, text); err != nil {
		c.recordLine("can't send")
	}
}

// open connects a client. If the handshake is rejected, it returns a description of the response.
func (r *wsScriptRunner) open(name string, lines []string) string {
	c := &wsClient{name: name, done: make(chan struct{})}
	opts := &websocket.DialOptions{Subprotocols: []string{"holdfast.v1"}, HTTPHeader: http.Header{}}
	for _, line := range lines {
		name, text, _ := strings.Cut(strings.TrimPrefix(line, ": "), ": ")
		switch name {
		case "Host":
			opts.Host = text
		case "Subprotocol":
			opts.Subprotocols = []string{text}
		default:
			opts.HTTPHeader.Set(name, text)
		}
	}
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		clientEnd := r.fixture.ln.Connect()
		c.nc = clientEnd
		return clientEnd, nil
	}}
	defer transport.CloseIdleConnections()
	opts.HTTPClient = &http.Client{Transport: transport}
	ws, res, err := websocket.Dial(r.t.Context(), "ws://localhost:7621/v1/ws", opts)
	if err != nil {
		return fmt.Sprintf("%s %d %s\n", name, res.StatusCode, res.Header.Get("Content-Type"))
	}
	ws.SetReadLimit(-1)
	c.ws = ws
	r.clients = append(r.clients, c)
	go c.readLoop()
	if got := ws.Subprotocol(); got != "holdfast.v1" {
		c.recordLine("subprotocol " + got)
	}
	return ""
}

var tokenPattern = regexp.MustCompile(`"token":([0-9]+)`)

func (c *wsClient) readLoop() {
	defer close(c.done)
	for {
		_, text, err := c.ws.Read(context.Background())
		var ended websocket.CloseError
		switch {
		case err == nil:
			c.recordLine(string(text))
			continue
		case errors.As(err, &ended):
			c.recordLine(fmt.Sprintf("closed %d %s", ended.Code, ended.Reason))
		default:
			c.recordLine("broken")
		}
		return
	}
}

func (c *wsClient) recordLine(line string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receivedLines = append(c.receivedLines, line)
	if m := tokenPattern.FindStringSubmatch(line); m != nil {
		c.lastToken = m[1]
	}
}

func (r *wsScriptRunner) drainReceived() string {
	var out strings.Builder
	for _, c := range r.clients {
		c.mu.Lock()
		for _, line := range c.receivedLines {
			out.WriteString(strings.TrimSpace(c.name+" "+line) + "\n")
		}
		c.receivedLines = nil
		c.mu.Unlock()
	}
	return out.String()
}
