package main

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/canary"
	"holdfast/internal/test/harness"
)

func parseCanaryResult(t *testing.T, o cliResult) canary.Result {
	t.Helper()
	var result canary.Result
	if err := json.Unmarshal([]byte(o.stdout), &result); err != nil {
		t.Fatalf("%v in %q; standard error: %s", err, o.stdout, o.stderr)
	}
	return result
}

func TestCanary(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	const duration = 2 * time.Second
	began := time.Now()
	o := s.runCLI("canary", "--hold", "7", "--every", "1ms", "--duration", duration.String(), "-o", "json")
	if took := time.Since(began); took < duration {
		t.Errorf("it ended after %v", took)
	}
	result := parseCanaryResult(t, o)
	if o.code != 0 || result.Grants == 0 || result.Held != 7 || result.Lost != 0 || result.Seconds == 0 || result.LongestGap == 0 {
		t.Errorf("%+v: %+v", o, result)
	}
	measured := time.Duration(result.Seconds * float64(time.Second))
	harness.AtMost(t, "the time before the measurement", duration-measured, 400*time.Millisecond)
}

func TestCanaryWithoutHeldLocks(t *testing.T) {
	t.Parallel()
	p := startServer(t).startCLI("", "canary", "--hold", "0")
	for !strings.Contains(p.stderr.String(), "0 locks are held") {
		p.awaitStderr()
	}
	p.signal(syscall.SIGINT)
	if o := p.wantExit(0); !strings.Contains(o.stdout, "0 of 0 held locks lost, 0 tokens went back") {
		t.Errorf("%+v", o)
	}
}

// A server that restarts without its data directory forgets all locks. The canary must report the lost
// locks, and that service resumed.
func TestCanaryReportsLostLocks(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startCLI("", "canary", "--hold", "3", "--lease", "3s", "-o", "json")
	awaitMessage := func(message string, times int) {
		for strings.Count(p.stderr.String(), message) < times {
			p.awaitStderr()
		}
	}
	awaitMessage("3 locks are held", 1)
	s.process.Kill()
	awaitMessage("no lock is granted", 1)
	startServer(t, "HOLDFAST_NATIVE_ADDR="+s.nativeAddr)
	awaitMessage("HARM", 3)
	awaitMessage("locks are granted again", 1)
	p.signal(syscall.SIGINT)
	o := p.wantExit(exitProblemFound)
	if result := parseCanaryResult(t, o); result.Lost != 3 || result.TokensBack != 0 || result.Failed == 0 {
		t.Errorf("%+v", result)
	}
}

func TestCanaryUsage(t *testing.T) {
	for _, args := range [][]string{{"--every", "1us"}, {"--lease", "1ms"}, {"--hold", "-1"}, {"--hold", "10001"}, {"--duration", "-1s"}} {
		if o := runCLI(t.Context(), nil, append([]string{"canary"}, args...)...); o.code != exitFailure {
			t.Errorf("%q: %+v", args, o)
		}
	}
}
