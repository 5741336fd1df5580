//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// startScript starts run with the keys and then the flags in words, and a shell script as its command.
func (s *testServer) startScript(words, script string) *cliProcess {
	s.t.Helper()
	args := strings.Fields(words)
	for i := 1; i < len(args) && !strings.HasPrefix(args[i], "-"); i++ {
		args[i] = "--also-key=" + args[i]
	}
	return s.startRun(args[0], append(args[1:], shellArgs(script)...)...)
}

// holderOf returns the key's only holder.
func (s *testServer) holderOf(key string) httpapi.Holder {
	s.t.Helper()
	var lock httpapi.Lock
	if err := json.Unmarshal([]byte(s.mustRunCLI("show", key, "-o", "json")), &lock); err != nil || len(lock.Holders) != 1 {
		s.t.Fatalf("holders of %q: %v, %v", key, lock.Holders, err)
	}
	return lock.Holders[0]
}

func TestSeveralKeysPassEveryToken(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startScript("b c a", `echo $HOLDFAST_KEY $HOLDFAST_FENCING_TOKEN / $HOLDFAST_RUN_KEYS / "$HOLDFAST_RUN_FENCES"; `+waitForever)
	got := p.nextLine()
	a, b, c := s.holderOf("a").Token, s.holderOf("b").Token, s.holderOf("c").Token
	if want := fmt.Sprintf("b %d / b c a / %d %d %d", b, b, c, a); got != want {
		t.Errorf("the command got %q; want %q", got, want)
	}
	p.wantLine("ready")
	p.signal(unix.SIGTERM)
	p.wantExit(143)
	for _, key := range []string{"a", "b", "c"} {
		s.wantFree(key)
	}
}

func TestSeveralKeysAroundANestedRun(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	o := s.startScript("a b", holdfast.Path()+" run c -- env").wantExit(0)
	if strings.Contains(o.stdout, "HOLDFAST_RUN_FENCES") {
		t.Errorf("%+v", o)
	}
}

func TestSeveralKeysAreTakenInOrderAndExtendedMeanwhile(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("b")
	p := s.startScript("c b a --lease 3s", "true")
	h.awaitWaiter()
	s.mustRunCLI("acquire", "c", "--try", "--lease", "3500ms")
	s.mustRunCLI("release", "c", s.mustRunCLI("acquire", "c", "--lease=30s", "--wait", "20s")) // outlasts the lease of a
	s.wantHeld("a")
	opposite := s.startScript("a b c", "true")
	h.release()
	p.wantExit(0)
	opposite.wantExit(0)
}

func TestSeveralKeysAreReleasedIfOneIsNotAcquired(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags  string
		cause  func(*testServer, *cliProcess) // called while run waits for c
		code   int
		stderr string
	}{
		"--try":  {flags: "--try", code: exitNotAcquired, stderr: `"c" is taken`},
		"--wait": {flags: "--wait 1s", code: exitNotAcquired, stderr: `"c" was not granted within 1s`},
		"signal": {cause: func(_ *testServer, p *cliProcess) { p.signal(unix.SIGTERM) }, code: 143, stderr: `waiting for "c"`},
		"earlier key lost": {
			cause: func(s *testServer, _ *cliProcess) { s.mustRunCLI("force-release", "a", "--reason", "test", "--yes") },
			code:  exitNotAcquired, stderr: "the command was not started",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			h := s.holdLock("c")
			p := s.startScript("a b c "+c.flags, "echo ran")
			if c.cause != nil {
				h.awaitWaiter()
				c.cause(s, p)
			}
			if o := p.wantExit(c.code); o.stdout != "" || !strings.Contains(o.stderr, c.stderr) {
				t.Errorf("%+v; want %q", o, c.stderr)
			}
			h.release()
			for _, key := range []string{"a", "b", "c"} {
				s.wantFree(key)
			}
		})
	}
}

func TestSeveralKeysShareOneWait(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	a, b := s.holdLock("a"), s.holdLock("b")
	p := s.startScript("a b --wait 1h", "true")
	a.awaitWaiter()
	p.awaitStderr() // after waitMessageDelay
	a.release()
	b.awaitWaiter()
	var lock httpapi.Lock
	if err := json.Unmarshal([]byte(s.mustRunCLI("show", "b", "-o", "json")), &lock); err != nil {
		t.Fatal(err)
	}
	if left := *lock.Waiters[0].Wait; left > (time.Hour - waitMessageDelay/2).Seconds() {
		t.Errorf("the wait for the second key has %v s left", left)
	}
	b.release()
	p.wantExit(0)
}

func TestSeveralKeysExplainTheOneThatIsAwaited(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	b := s.holdLock("b")
	p := s.startScript("a b c", "true")
	harness.Poll(t, "the message about b", func() bool { return strings.Contains(p.stderr.String(), `waiting for "b"`) })
	b.release()
	p.wantExit(0)
}

func TestLosingAnyKeyEndsTheCommand(t *testing.T) {
	t.Parallel()
	for lost, other := range map[string]string{"a": "b", "b": "a"} {
		s := startServer(t)
		p := s.startScript("a b", waitForever)
		p.wantLine("ready")
		s.mustRunCLI("force-release", lost, "--reason", "test", "--yes")
		if o := p.wantExit(exitLost); !strings.Contains(o.stderr, `"`+lost+`"`) {
			t.Errorf("%q is not named: %s", lost, o.stderr)
		}
		s.wantFree(other)
	}
}

func TestSeveralKeysWithFlags(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for words, want := range map[string]string{
		"a b --slots 2":                  "--slots takes one KEY",
		"a b a":                          `"a" is given twice`,
		"a " + strings.Repeat("k", 5000): "key",
	} {
		if o := s.startScript(words, "echo ran").wantExit(exitFailure); o.stdout != "" || !strings.Contains(o.stderr, want) {
			t.Errorf("%+v; want %q", o, want)
		}
	}

	s.startRun("a", "ssh", "host", "--", "true").wantExit(exitFailure) // a forgotten "--" must not run the tail of the command

	s.startScript("a b --hold-at-least 10m", "true").wantExit(0)
	s.wantHeld("a")
	s.wantHeld("b")

	p := s.startScript("c d --shared --on-contended term", waitForever)
	p.wantLine("ready")
	s.startScript("c d --shared --try", "true").wantExit(0)
	s.mustRunCLI("acquire", "d", "--lease=30s", "--wait", "20s")
	if o := p.wantExit(143); !strings.Contains(o.stderr, `others wait for "d"`) {
		t.Errorf("%+v", o)
	}
}

// A client that asks for the first key while run waits for the second counts only if it still waits
// when the command starts.
func TestContentionDuringTheWaitForAnotherKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ leaves, stays string }{
		"a later waiter":            {leaves: "a"},
		"a waiter for the first":    {stays: "a"},
		"a waiter for the last key": {leaves: "a", stays: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			h := s.holdLock("b")
			p := s.startScript("a b --on-contended usr1", `trap 'kill -KILL $PID; exit 3' USR1; `+waitForever)
			h.awaitWaiter()
			if c.leaves != "" {
				s.startRun(c.leaves, "--wait", "50ms", "--", "true").wantExit(exitNotAcquired)
			}
			if c.stays != "" {
				s.startRun(c.stays, "--", "true")
				s.awaitWaiters(c.stays, map[string]int{"a": 1, "b": 2}[c.stays])
			}
			h.release()
			p.wantLine("ready")
			if c.stays == "" { // only the first notice is reported, so a stale one would name "a"
				c.stays = "b"
				s.startRun(c.stays, "--", "true")
			}
			if o := p.wantExit(3); !strings.Contains(o.stderr, fmt.Sprintf("others wait for %q", c.stays)) {
				t.Errorf("%+v; want a signal for %q", o, c.stays)
			}
		})
	}
}

// The check needs another connection, which a limit can refuse.
func TestFailedContentionCheckLeavesTheJobItsTime(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=3")
	h := s.holdLock("b")
	p := s.startScript("a b -q --on-contended usr1 --max-hold 2s", `trap 'kill -KILL $PID; exit 3' USR1; `+waitForever)
	h.awaitWaiter()
	h.conn.Queue(&wire.Request{Op: wire.OpAcquire, ID: 3, Key: []byte("a")})
	h.release()
	p.wantExit(3)
}

// awaitWaiters waits until n clients wait for key.
func (s *testServer) awaitWaiters(key string, n int) {
	s.t.Helper()
	harness.Poll(s.t, "waiters for "+key, func() bool {
		var lock httpapi.Lock
		return json.Unmarshal([]byte(s.mustRunCLI("show", key, "-o", "json")), &lock) == nil && len(lock.Waiters) == n
	})
}
