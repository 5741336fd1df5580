//go:build unix

package main

import (
	"strings"
	"testing"

	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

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
	p := s.startCLI("", "acquire", "job", "--lease=30s", "-q", "--wait", "5s")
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
	o := runCLI(t.Context(), nil, "acquire", "free", "--lease=30s", "-q", "--wait", "50ms", "--addr", server.Start(t))
	if o.code != exitNotAcquired || !strings.Contains(o.stderr, ": no response") {
		t.Errorf("%+v", o)
	}
}
