package main

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// controlledServer is a running "holdfastd test-server".
type controlledServer struct {
	*harness.Process
	t     *testing.T
	stdin io.WriteCloser
	addr  string
}

func startTestServer(t *testing.T, env ...string) *controlledServer {
	cmd := exec.Command(harness.Holdfastd.Path(), "test-server")
	cmd.Env = env
	return controlTestServer(t, cmd)
}

// controlTestServer starts cmd, whose input stays open until the test closes it or ends.
func controlTestServer(t *testing.T, cmd *exec.Cmd) *controlledServer {
	requests, stdin, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer requests.Close()
	cmd.Stdin = requests
	s := &controlledServer{Process: harness.Start(t, cmd), t: t, stdin: stdin}
	t.Cleanup(func() { stdin.Close() })
	s.addr = strings.TrimPrefix(s.request("op=address"), "address=")
	return s
}

// request returns the response without its escapes.
func (s *controlledServer) request(line string) string {
	s.t.Helper()
	fmt.Fprintln(s.stdin, line)
	response, err := url.QueryUnescape(s.Log.Next(s.t, "a response", func(harness.Line) bool { return true }).Text)
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.TrimSpace(response)
}

func (s *controlledServer) expect(request, suffix string) {
	s.t.Helper()
	if got := s.request(request); !strings.HasSuffix(got, suffix) || (suffix == "" && got != "") {
		s.t.Errorf("%s: got %q, want %q", request, got, suffix)
	}
}

func TestTestServerIgnoresSettingsAndEndsWithItsInput(t *testing.T) {
	t.Parallel()
	began := time.Now()
	s := startTestServer(t, "HOLDFAST_AUTH_TOKEN=the-token-of-the-developer", "HOLDFAST_MAX_LEASE=1s")
	harness.Dial(t, s.addr, "").MustAcquire("job", time.Minute)
	harness.AtMost(t, "the start", time.Since(began), 500*time.Millisecond)
	if !strings.HasPrefix(s.addr, "127.0.0.1:") {
		t.Errorf("it listens on %s", s.addr)
	}
	s.stdin.Close()
	if code := s.Wait(); code != exitOK {
		t.Errorf("exit code %d", code)
	}
}

func TestTestServerExpiresOnlyTheCurrentHolder(t *testing.T) {
	t.Parallel()
	s := startTestServer(t)
	harness.Dial(t, s.addr, "").MustAcquire("a b", time.Minute)
	waiter := harness.Dial(t, s.addr, "")
	waiter.Send(harness.Acquire("a b", time.Minute))
	waiter.Ping()
	s.expect("op=queued&key=a+b", "queued=1")
	s.expect("op=expire&key=a+b", "")
	s.expect("op=holders&key=a+b", fmt.Sprint("token=", waiter.ReadResponse().Token))
}

func TestTestServerListsAndExpiresEveryHolder(t *testing.T) {
	t.Parallel()
	const holders = 200
	s := startTestServer(t)
	c := harness.Dial(t, s.addr, "")
	other := c.MustAcquire("other", time.Hour)
	for i := range holders {
		r := harness.Try("pool", time.Hour)
		r.Slots = holders
		if i%2 == 0 {
			r.Flags |= wire.FlagBound
		}
		c.RoundTrip(r)
	}
	if n := strings.Count(s.request("op=holders&key=pool"), "token="); n != holders {
		t.Errorf("%d of %d holders are listed", n, holders)
	}
	s.expect("op=queued&key=pool", "queued=0")
	s.expect("op=end-outage", "") // without an outage, it drops no connection
	s.expect("op=expire&key=pool", "")
	s.expect("op=holders&key=pool", "")
	for range holders {
		if push := c.Read(); push.Op != wire.OpLost || push.Reason != wire.ReasonExpired {
			t.Fatalf("got %v, want an expiry", push)
		}
	}
	s.expect("op=holders&key=other", fmt.Sprint("token=", other))
}

func TestTestServerRepeatsAnOutageAndExpiresDuringIt(t *testing.T) {
	t.Parallel()
	s := startTestServer(t)
	for range 2 {
		holder, idle := harness.Dial(t, s.addr, ""), harness.Dial(t, s.addr, "")
		holder.MustAcquire("job", time.Hour)
		s.expect("op=start-outage", "")
		s.expect("op=start-outage", "")
		late := harness.DialRaw(t, s.addr)
		late.Send(wire.Request{Op: wire.OpHello, Version: wire.Version})
		if !holder.AwaitClose() || !idle.AwaitClose() || !late.AwaitClose() {
			t.Error("a connection stayed open")
		}
		s.expect("op=expire&key=job", "")
		s.expect("op=end-outage", "")
	}
}

func TestTestServerKeepsItsPortAndLocksInAnOutage(t *testing.T) {
	t.Parallel()
	s := startTestServer(t)
	holder := harness.Dial(t, s.addr, "")
	token := holder.MustAcquire("job", time.Minute)
	s.expect("op=start-outage", "")
	if !holder.AwaitClose() || !harness.DialRaw(t, s.addr).AwaitClose() {
		t.Error("a connection stayed open")
	}
	s.expect("op=end-outage", "")
	harness.Dial(t, s.addr, "").MustAcquire("other", time.Minute)
	s.expect("op=holders&key=job", fmt.Sprint("token=", token))
}

func TestTestServerRefusesBadInput(t *testing.T) {
	t.Parallel()
	s := startTestServer(t)
	for request, want := range map[string]string{
		"op=expire&key=job": `nobody holds "job"`,
		"op=holders&key=":   "key: 0 bytes",
		"op=restart":        `unknown operation "restart"`,
		"op=%":              "invalid URL escape",
	} {
		if got := s.request(request); !strings.HasPrefix(got, "error=") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want an error with %q", request, got, want)
		}
	}
	if _, _, err := parseArgs([]string{"test-server", "--max-lease=1s"}); err == nil || !strings.Contains(err.Error(), "takes no flags") {
		t.Errorf("with a flag: %v", err)
	}
}
