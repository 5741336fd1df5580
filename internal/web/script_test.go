package web

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// TestScripts runs the scripts in testdata. A script is a sequence of HTTP requests in fake time,
// with all their responses. Each step is followed by "----" and its expected output:
//
//	config WORD…                 (once, first) see parseScriptConfig
//	do NAME METHOD TARGET        send a request; the lines below it are
//	: Header: value              its headers and
//	> body                       its body, line by line
//	do NAME METHOD TARGET json {…}   the same with an inline body; also "form …"
//	dead NAME METHOD TARGET      like do, but the client has already disconnected
//	gone NAME                    the request's client disconnects
//	deaf NAME                    writes to the request's client fail from now on
//	advance 5s                   advance the clock
//	stop                         end the long polls
//	stopping                     tell the node to shut down
//	active NAME URL…             set the active node; "here" is this node, "none" is no node
//	handoff RESULT               set the result of the following switchovers
//	log                          print the new log lines, from level info (or debug) up
//
// A step prints the responses that arrived during it. Server-generated tickets are shown as {T1},
// {T2} and so on, and can be used by those names. {NAME} is the fencing token in the response to
// that request.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts found", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runScript(t, file) })
		})
	}
}

type scriptStep struct {
	lines           []string // the command and its header and body lines
	want            string
	leadingComments string // comments and blank lines before the step
}

func runScript(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	steps, tail := parseScript(string(text))
	advanceToTokenClock()
	r := newScriptRunner(t, &steps)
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

// parseScript splits a script into steps. A step's expected output ends at a blank line.
func parseScript(text string) (steps []scriptStep, tail string) {
	var s scriptStep
	in := "head"
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case in == "head" && (line == "" || line[0] == '#'):
			s.leadingComments += line + "\n"
		case line == "----":
			in = "want"
		case in == "want" && line == "":
			steps = append(steps, s)
			s, in = scriptStep{}, "head"
		case in == "want":
			s.want += line + "\n"
		default:
			in = "lines"
			s.lines = append(s.lines, line)
		}
	}
	if s.lines != nil {
		steps = append(steps, s)
		s = scriptStep{}
	}
	return steps, s.leadingComments
}

// scriptRunner holds the state of a running script.
type scriptRunner struct {
	t        *testing.T
	server   *Server
	handler  http.Handler
	log      bytes.Buffer
	requests []*scriptRequest
	tickets  []string // server-generated tickets, in order of appearance
}

// scriptRequest is one request of a script.
type scriptRequest struct {
	name    string
	cancel  context.CancelFunc
	rec     *httptest.ResponseRecorder
	writer  *failingWriter
	done    chan struct{}
	printed bool
}

// failingWriter is a response recorder whose writes fail once failWrites is set.
type failingWriter struct {
	*httptest.ResponseRecorder
	failWrites atomic.Bool
}

func (w *failingWriter) Write(b []byte) (int, error) {
	if w.failWrites.Load() {
		return 0, os.ErrClosed
	}
	return w.ResponseRecorder.Write(b)
}

func newScriptRunner(t *testing.T, steps *[]scriptStep) *scriptRunner {
	r := &scriptRunner{t: t}
	var words []string
	if first := (*steps)[0].lines[0]; strings.HasPrefix(first, "config") {
		words = strings.Fields(first)[1:]
	}
	level := slog.LevelInfo
	if slices.Contains(words, "debug") {
		level = slog.LevelDebug
	}
	log := slog.New(slog.NewTextHandler(&r.log, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "stack" {
			return slog.Attr{}
		}
		return a
	}}))
	cfg, table := parseScriptConfig(t, words, log)
	r.server = newServer(t, cfg, table)
	r.handler = openAPIContract.Handler(t, r.server.Handler())
	time.Sleep(time.Millisecond) // the node's clock starts at 0, which the table treats as "never"
	return r
}

func (r *scriptRunner) close() {
	for _, c := range r.requests {
		c.cancel()
		<-c.done
		c.cancel()
	}
}

func (r *scriptRunner) runStep(lines []string) string {
	verb, rest, _ := strings.Cut(lines[0], " ")
	switch verb {
	case "config":
		return ""
	case "do":
		r.startRequest(rest, lines[1:], false)
	case "dead":
		r.startRequest(rest, lines[1:], true)
	case "gone":
		r.findRequest(rest).cancel()
	case "deaf":
		r.findRequest(rest).writer.failWrites.Store(true)
	case "advance":
		d, err := time.ParseDuration(rest)
		if err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(d)
	case "stop":
		r.server.EndPolls()
	case "stopping":
		r.server.node.SetStopping()
	case "active":
		name, urls, _ := strings.Cut(rest, " ")
		at := node.ActiveNode{Name: name, Native: name + ":7620", HTTP: strings.Fields(urls)}
		switch name {
		case "here":
			at = r.server.node.Active()
		case "none":
			at = node.ActiveNode{}
		}
		r.server.activeNode = func() node.ActiveNode { return at }
	case "handoff":
		result, err := strconv.Atoi(rest)
		if err != nil {
			r.t.Fatal(err)
		}
		r.server.startSwitchover = func(string) node.SwitchoverResult { return node.SwitchoverResult(result) }
	case "log":
		synctest.Wait()
		defer r.log.Reset()
		return r.log.String()
	default:
		r.t.Fatalf("unknown step %q", lines[0])
	}
	synctest.Wait()
	return r.newResponses()
}

func (r *scriptRunner) findRequest(name string) *scriptRequest {
	i := slices.IndexFunc(r.requests, func(c *scriptRequest) bool { return c.name == name })
	if i < 0 {
		r.t.Fatalf("no request is called %q", name)
	}
	return r.requests[i]
}

func (r *scriptRunner) startRequest(command string, lines []string, dead bool) {
	for i, ticket := range r.tickets {
		command = strings.ReplaceAll(command, fmt.Sprintf("{T%d}", i+1), ticket)
	}
	for _, c := range r.requests {
		if !c.printed {
			continue
		}
		if m := responseTokenPattern.FindStringSubmatch(c.rec.Body.String()); m != nil {
			command = strings.ReplaceAll(command, "{"+c.name+"}", m[1])
		}
	}
	word := strings.SplitN(command, " ", 5)
	req := &http.Request{
		Method: word[1], URL: parseTarget(r.t, word[2]), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{}, Host: "localhost:7621", RemoteAddr: "192.0.2.1:4444",
	}
	body := ""
	if len(word) == 5 {
		req.Header.Set("Content-Type", map[string]string{"json": "application/json", "form": "application/x-www-form-urlencoded"}[word[3]])
		body = word[4]
	}
	for _, line := range lines {
		if text, ok := strings.CutPrefix(line, "> "); ok {
			body += text + "\n"
			continue
		}
		name, text, _ := strings.Cut(strings.TrimPrefix(line, ": "), ": ")
		switch name {
		case "Host":
			req.Host = text
		case "Remote":
			req.RemoteAddr = text
		case "Pad": // append this many spaces to the body
			var n int
			fmt.Sscan(text, &n)
			body += strings.Repeat(" ", n)
		default:
			req.Header.Add(name, text)
		}
	}
	req.Body, req.ContentLength = http.NoBody, 0
	if body != "" {
		req.Body, req.ContentLength = readCloser{strings.NewReader(body)}, int64(len(body))
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &scriptRequest{name: word[0], cancel: cancel, rec: httptest.NewRecorder(), done: make(chan struct{})}
	c.writer = &failingWriter{ResponseRecorder: c.rec}
	r.requests = append(r.requests, c)
	if dead {
		cancel()
	}
	go func() {
		defer close(c.done)
		r.handler.ServeHTTP(c.writer, req.WithContext(ctx))
	}()
}

type readCloser struct{ *strings.Reader }

func (readCloser) Close() error { return nil }

// parseTarget parses a request target as net/http does.
func parseTarget(t *testing.T, target string) *url.URL {
	u, err := url.ParseRequestURI(target)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// newResponses formats the responses that have completed since the last step.
func (r *scriptRunner) newResponses() string {
	var out strings.Builder
	for _, c := range r.requests {
		select {
		case <-c.done:
		default:
			continue
		}
		if c.printed {
			continue
		}
		c.printed = true
		out.WriteString(r.formatResponse(c))
	}
	return out.String()
}

var (
	responseTokenPattern = regexp.MustCompile(`^(?:.*"token":)?([0-9]+)`)
	ticketPattern        = regexp.MustCompile(`"ticket":"([0-9a-f]{32})"`)
	printedHeaders       = []string{"Allow", "Retry-After", "Www-Authenticate", "Connection", "Location"}
)

func (r *scriptRunner) formatResponse(c *scriptRequest) string {
	body := c.rec.Body.String()
	if c.writer.failWrites.Load() || body == "" {
		return c.name + " nothing\n"
	}
	line := fmt.Sprintf("%s %d", c.name, c.rec.Code)
	switch kind := c.rec.Header().Get("Content-Type"); kind {
	case "application/json", "application/problem+json":
	default:
		line += " " + kind
	}
	for _, name := range printedHeaders {
		if text := c.rec.Header().Get(name); text != "" {
			line += fmt.Sprintf(" %s: %s", name, text)
		}
	}
	for _, m := range ticketPattern.FindAllStringSubmatch(body, -1) {
		if !strings.Contains(m[1], "0000000000") && !slices.Contains(r.tickets, m[1]) { // tickets written in scripts look like 0…01
			r.tickets = append(r.tickets, m[1])
		}
	}
	for i, ticket := range r.tickets {
		body = strings.ReplaceAll(body, ticket, fmt.Sprintf("{T%d}", i+1))
	}
	body = strings.ReplaceAll(body, runtime.Version(), "{GO}")
	return line + " " + strings.TrimSuffix(body, "\n") + "\n"
}
