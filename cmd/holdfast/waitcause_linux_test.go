package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// awaitWarning waits until stderr matches pattern.
func (p *cliProcess) awaitWarning(pattern string) {
	p.t.Helper()
	if !harness.Eventually(func() bool { return regexp.MustCompile(pattern).MatchString(p.stderr.String()) }) {
		p.t.Fatalf("no %q in: %s", pattern, p.stderr)
	}
}

func TestWaitersAreToldTheCause(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	newToken := func(name, scopes string) string {
		o := runCLI(t.Context(), nil, "token", name, "--scope", scopes, "--prefix", "q/", "--file", tokens)
		return " --auth-token-file " + writeSecret(t, o.stdout)
	}
	reader, blind := newToken("reader", "lock,read"), newToken("blind", "lock")
	s := startServer(t, "HOLDFAST_TOKENS_FILE="+tokens)
	args := func(command string) []string { return strings.Fields(reader + " " + command) }
	s.mustRunCLI(args("acquire q/gpu --lease=10m --slots 4 --weight 2 --owner job")...)
	s.mustRunCLI(args("acquire q/db --lease=10m --owner heavy")...)
	heavy := s.startCLI("", args("acquire q/gpu --lease=10m --slots 4 --weight 4 --owner heavy --wait 10m")...)
	s.awaitOutput(`(?s)^q/gpu: 2 of 4.*heavy needs 4 slots.*root: job is not waiting`, args("why q/gpu")...)
	light := s.startCLI("", args("run q/gpu --slots 4 -- true")...)
	indirect := s.startCLI("", args("acquire q/db --lease=10m")...)
	s.startCLI("", strings.Fields("acquire q/db --lease=10m"+blind)...).awaitWarning(`^holdfast: waiting for "q/db"\n$`)
	heavy.awaitWarning(`^holdfast: waiting for "q/gpu", held by job .*needs 4 slots, and 2 of 4 are in use`)
	light.awaitWarning(`1 waiter comes first; behind heavy, whose request does not fit`)
	indirect.awaitWarning(`held by heavy .*heavy waits for q/gpu, blocked by job\n`)
	s.startCLI("", args("acquire q/gpu --lease=10m --slots 4 --owner job")...).awaitWarning(`behind heavy.*a possible deadlock`)
	s.awaitOutput(`^job has waited`, args("why job")...)
	s.awaitOutput(`^nobody is not a known owner`, args("why nobody")...)
	if log := s.process.Log.Text(); strings.Contains(log, "not allowed") {
		t.Errorf("a lookup was refused:\n%s", log)
	}
}

func TestWhyKey(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	long := strings.Repeat("k", 400)
	s.mustRunCLI("acquire", long, "--lease=10m")
	s.awaitOutput(`^k+: held`, "why", long)
	s.mustRunCLI("acquire", "both", "--lease=10m", "--owner", "both")
	s.awaitOutput(`(?s)^both: held.*also an owner.*HOLDS`, "why", "both")
	s.awaitOutput(`(?s)"holds_total": ?1,.*"lock":.*"holders_total": ?1`, "why", "both", "-o", "json")
	s.mustRunCLI("release", "bo", s.acquireKeys("bo")[0])
	s.awaitOutput(`^bo: free`, "why", "bo")
}
