//go:build unix

package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

func TestQuietHidesOnlyATakenKey(t *testing.T) {
	explain := func(wait time.Duration, causes ...error) error {
		return (&lockFlags{wait: wait}).explainError(t.Context(), "job", errors.Join(append(causes, client.ErrNotAcquired)...))
	}
	for name, c := range map[string]struct {
		err  error
		want string // in stderr; empty = nothing is printed
	}{
		"--try":       {explain(0), ""},
		"--wait":      {explain(time.Second), ""},
		"outage":      {explain(time.Second, client.ErrNoActive), "no active node"},
		"refusal":     {explain(time.Second, &client.ServerError{Code: wire.CodeUnavailable, Message: "n3 is late"}), "within 1s: n3 is late"},
		"try, outage": {explain(0, client.ErrNoActive), "no active node"},
		"late grant":  {explain(0, &client.LostError{Key: "job", Reason: client.LostExpired}), "its lease expired"},
		"late start":  {startExitError(child.ErrOverdue), "too little of its lease"},
	} {
		var stderr strings.Builder
		a := newApp(nil, nil, &stderr)
		a.quiet = true
		code := a.reportError(c.err)
		if got := stderr.String(); code != exitNotAcquired || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: exit code %d, %q; want %q", name, code, got, c.want)
		}
	}
}

func TestQuietRunReportsAnInterruptedWait(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"the command was not started": {"force-release", "a"},
		"an operator removed it":      {"remove-waiter", "b"},
	} {
		s := startServer(t)
		h := s.holdLock("b")
		p := s.startScript("a b -q --wait 1h", "true")
		h.awaitWaiter()
		s.mustRunCLI(append(args, "--reason", "test", "--yes")...)
		if o := p.wantExit(exitNotAcquired); !strings.Contains(o.stderr, want) {
			t.Errorf("%+v; want %q", o, want)
		}
	}
}

func TestQuietWaitReportsAnOutage(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	p := s.startCLI("", "acquire", "job", "-q", "--wait", "5s")
	h.awaitWaiter()
	s.process.Kill()
	if o := p.wantExit(exitNotAcquired); !strings.Contains(o.stderr, "no active node") {
		t.Errorf("%+v", o)
	}
}

func TestQuietWaitReportsAMissingResponse(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	server := fakeserver.New("stalled")
	server.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool { return r.Op == wire.OpAcquire }
	o := runCLI(t.Context(), nil, "acquire", "free", "-q", "--wait", "50ms", "--addr", server.Start(t))
	if o.code != exitNotAcquired || !strings.Contains(o.stderr, ": no response") {
		t.Errorf("%+v", o)
	}
}
