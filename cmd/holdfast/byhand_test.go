//go:build unix

package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// startServerWithTokens starts a server with an auth token for each NAME=SCOPES, and returns the flag for each.
func startServerWithTokens(t *testing.T, identities ...string) (s *testServer, as map[string]string) {
	file := filepath.Join(t.TempDir(), "tokens")
	as = map[string]string{}
	for _, identity := range identities {
		name, scopes, _ := strings.Cut(identity, "=")
		as[identity] = "--auth-token-file=" + writeSecret(t, runCLI(t.Context(), nil, "token", name, "--scope", scopes, "--file", file).stdout)
	}
	return startServer(t, "HOLDFAST_TOKENS_FILE="+file), as
}

func (o cliResult) want(t *testing.T, code int, stderrPattern string) {
	t.Helper()
	if o.code != code || o.stdout != "" || !regexp.MustCompile(stderrPattern).MatchString(o.stderr) {
		t.Errorf("%+v; want exit code %d and %q", o, code, stderrPattern)
	}
}

func TestBlockedCommandNamesTheHolders(t *testing.T) {
	harness.Slow(t) // the lookup gives up after less than a second of real time
	t.Parallel()
	s, as := startServerWithTokens(t, "ci=lock,read", "blind=lock")
	ci, blind := as["ci=lock,read"], as["blind=lock"]
	s.mustRunCLI(ci, "acquire", "staging", "--lease=10m", "--owner", "on-call", "--value", "until 15:00\n\x1b[2J")
	for _, owner := range []string{"r1", "r2", "r3", "r4"} {
		s.mustRunCLI(ci, "acquire", "data", "--lease=10m", "--shared", "--owner", owner, "--value", "note")
		s.mustRunCLI(ci, "acquire", owner, "--lease=10m")
	}
	const held = `held by on-call for \S+ with the value "until 15:00\\n\\x1b\[2J"`
	for command, want := range map[string]string{
		"acquire staging --lease=10m --try":      `^holdfast: "staging" is taken\n  "staging" is ` + held + `\n$`,
		"run staging --wait 10ms -- true":        `^holdfast: "staging" was not granted within 10ms\n  "staging" is ` + held + `\n$`,
		"run a --also-key staging --try -- true": `^holdfast: "staging" is taken\n  "staging" is ` + held + `\n$`,
		"acquire data --lease=10m --try":         `is held (by r\d for \S+ with the value "note",? ){3}and by 1 other\n$`,
	} {
		s.startCLI("", strings.Fields(ci+" "+command)...).wait().want(t, exitNotAcquired, want)
		s.startCLI("", strings.Fields(ci+" -q "+command)...).wait().want(t, exitNotAcquired, `^$`)
		s.startCLI("", strings.Fields(blind+" "+command)...).wait().want(t, exitNotAcquired, `^holdfast: .*(taken|10ms)\n$`)
	}
	one := s.startCLI("", ci, "acquire", "staging", "--lease=10m")
	harness.Poll(t, "the message of the long wait", func() bool {
		return regexp.MustCompile(`^holdfast: waiting for "staging", ` + held).MatchString(one.stderr.String())
	})
	if log := s.process.Log.Text(); strings.Contains(log, "not allowed") {
		t.Errorf("a lookup was refused:\n%s", log)
	}
}

func TestHoldersAreNamedWithoutTheHTTPPort(t *testing.T) {
	harness.Slow(t) // the lookup gives up after less than a second of real time
	t.Parallel()
	s, as := startServerWithTokens(t, "ci=lock,read", "cron=lock")
	s.mustRunCLI(as["cron=lock"], "acquire", "a", "--lease=10m", "--owner", "first")
	for _, token := range as { // without the read scope, the holds of the same identity are named
		s.runCLI(token, "run", "a", "--try", "--addr", s.nativeAddr, "--http", harness.ReserveAddr(t), "--", "true").
			want(t, exitNotAcquired, `is taken\n  "a" is held by first for \S+\n$`)
	}
}

func TestReleaseByOwner(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	share := func(owner string) string {
		return s.mustRunCLI("acquire", "k", "--lease=10m", "--shared", "--owner", owner, "--value", "a note")
	}
	share("on-call")
	first, second := share("twin"), share("twin")
	s.runCLI("release", "k", "--owner", "on").want(t, exitLost, `no hold of your identity with the owner "on"`)
	s.runCLI("release", "k", "--owner", "twin").want(t, exitFailure, `none was changed.*\n  `+first+`, .*"a note"\n  `+second+`, `)
	s.mustRunCLI("release", "k", first)
	s.runCLI("release", "k", "--owner", "twin").want(t, 0, `^$`)
	if got := s.holderOf("k").Owner; got != "on-call" {
		t.Errorf("%s is left", got)
	}
	s.runCLI("release", "k", "--owner", "").want(t, exitFailure, "--owner is empty")
	s.runCLI("release", "k", "--owner", "on-call", second).want(t, exitFailure, "TOKEN and --owner")
	s.runCLI("release", "--owner", "on-call").want(t, exitFailure, "KEY is missing")
	s.runCLI("release", "k").want(t, exitFailure, "TOKEN is missing")
	if out := s.mustRunCLI("release", "k", "--owner", "on-call", "--format", "json"); !strings.Contains(out, `"released"`) {
		t.Error(out)
	}
	s.runCLI("release", "k", "--owner", "on-call").want(t, exitLost, "no hold")
}

func TestReleaseByOwnerEscapesTheValuesThatItLists(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for range 2 {
		s.mustRunCLI("acquire", "k", "--lease=10m", "--shared", "--owner", "twin", "--value", "a\n\x1b[2J")
	}
	s.runCLI("release", "k", "--owner", "twin").want(t, exitFailure, `instead:(\n  \d+, held for \S+ with the value "a\\n\\x1b\[2J"){2}\n$`)
}

func TestReleaseByOwnerStaysWithinTheIdentity(t *testing.T) {
	t.Parallel()
	s, as := startServerWithTokens(t, "desk=lock", "desk=read", "ci=lock,read", "admin=operate")
	s.mustRunCLI(as["desk=lock"], "acquire", "k", "--lease=10m", "--owner", "on-call")
	for _, step := range []struct {
		identity string
		code     int
		stderr   string
	}{
		{"ci=lock,read", exitLost, "no hold"},
		{"admin=operate", exitLost, "no hold"},
		{"desk=read", exitFailure, "lacks the lock scope"},
		{"desk=lock", 0, "^$"},
	} {
		s.runCLI(as[step.identity], "release", "k", "--owner", "on-call").want(t, step.code, step.stderr)
	}
}

func TestExtendByOwner(t *testing.T) {
	t.Parallel()
	s, as := startServerWithTokens(t, "desk=lock", "desk=read", "admin=operate")
	desk := as["desk=lock"]
	token := s.mustRunCLI(desk, "acquire", "k", "--lease=10m", "--shared", "--owner", "on-call")
	out := s.mustRunCLI(desk, "extend", "k", "--owner", "on-call", "--lease=1h")
	if lease, _ := time.ParseDuration(out); lease < 59*time.Minute {
		t.Errorf("the lease is %s", out)
	}
	if out := s.mustRunCLI(desk, "extend", "k", "--owner", "on-call", "--lease=1h", "--format=env"); !strings.Contains(out, token) {
		t.Errorf("no fencing token in %s", out)
	}
	s.runCLI(as["admin=operate"], "extend", "k", "--owner", "on-call").want(t, exitLost, "no hold")
	s.runCLI(as["desk=read"], "extend", "k", "--owner", "on-call").want(t, exitFailure, "lacks the lock scope")
	s.runCLI(desk, "extend", "k", "--owner", "on-call", token).want(t, exitFailure, "TOKEN and --owner")
	s.runCLI(desk, "extend", "k", "--owner", "").want(t, exitFailure, "--owner is empty")
	s.mustRunCLI(desk, "acquire", "k", "--lease=10m", "--shared", "--owner", "on-call")
	s.runCLI(desk, "extend", "k", "--owner", "on-call").want(t, exitFailure, "2 holds")
}

func TestOwnerThatStillWaitsIsToldSo(t *testing.T) {
	t.Parallel()
	s, as := startServerWithTokens(t, "desk=lock,read", "desk=lock")
	desk, blind := as["desk=lock,read"], as["desk=lock"]
	s.mustRunCLI(desk, "acquire", "k", "--lease=10m", "--owner", "job")
	s.startCLI("", desk, "acquire", "k", "--lease=10m", "--owner", "on-call")
	harness.Poll(t, "the wait", func() bool { return strings.Contains(s.runCLI(desk, "show", "k").stdout, "on-call") })
	for _, command := range []string{"release", "extend"} {
		s.runCLI(desk, command, "k", "--owner", "on-call").want(t, exitLost, `"on-call" still waits for "k", at queue position 1, .*\n.*Ctrl-C.*remove-waiter`)
		s.runCLI(desk, command, "k", "--owner", "other").want(t, exitLost, `"other": the lease expired, [^\n]*\n$`)
		s.runCLI(blind, command, "k", "--owner", "on-call").want(t, exitLost, `^holdfast: "on-call" either still waits for "k", or .*\n.*Ctrl-C`)
	}
}

func TestJobIsToldOfItsRevokedAuthToken(t *testing.T) {
	harness.Slow(t) // a lease has to expire
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	ci := "--auth-token-file=" + addToken(t, file, "ci")
	s := startServer(t, "HOLDFAST_TOKENS_FILE="+file)
	holder := s.startCLI("", ci, "run", "k", "--lease=4s", "--", "sh", "-c", "echo started; exec sleep 60")
	holder.nextLine()
	waiter := s.startCLI("", ci, "run", "k", "--", "true")
	harness.Poll(t, "the wait", func() bool { return strings.Contains(waiter.stderr.String(), "waiting for") })
	runCLI(t.Context(), nil, "token", "ci", "--revoke", "--file", file)
	s.process.Signal(syscall.SIGHUP)
	for _, o := range []cliResult{waiter.wait(), holder.wait()} {
		if strings.Contains(o.stderr, "no active node") || strings.Count(o.stderr, "auth: ") != 1 {
			t.Errorf("%+v", o)
		}
	}
}
