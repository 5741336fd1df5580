//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// shellArgs returns the trailing arguments for run that execute a shell script.
func shellArgs(script string) []string { return []string{"--", "/bin/sh", "-c", script} }

// waitForever is a script that prints "ready" and then waits in a way that lets the shell's traps
// run immediately. A trap must use SIGKILL to end $PID: until that child has exec'd sleep, it still
// has the shell's traps and would lose a SIGTERM.
const waitForever = "sleep 1000 & PID=$!; echo ready; while kill -0 $PID; do wait $PID; done 2>/dev/null"

func (s *testServer) startRun(key string, args ...string) *cliProcess {
	s.t.Helper()
	return s.startCLI("", append([]string{"run", key}, args...)...)
}

func TestRunExitCodes(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!/bin/sh\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		args   []string
		code   int
		stderr string // expected substring
	}{
		"success":        {[]string{"--", "true"}, 0, ""},
		"failure":        {shellArgs("exit 7"), 7, ""},
		"killed":         {shellArgs("kill -KILL $$"), 137, ""},
		"terminated":     {shellArgs("kill -TERM $$"), 143, ""},
		"not found":      {[]string{"--", "no-such-command"}, 127, "no-such-command: command not found"},
		"not executable": {[]string{"--", script}, 126, script + ": not executable: permission denied"},
		"no dashes":      {[]string{"true"}, 125, "put -- between KEY and the command"},
		"no command":     {[]string{"--"}, 125, "the command after -- is missing"},
		"bad flag":       {[]string{"--leese", "1s", "--", "true"}, 125, "unknown flag: --leese"},
		"bad policy":     {[]string{"--on-lost", "panic", "--", "true"}, 125, "one of term, kill, ignore"},
		"bad hint":       {[]string{"--on-contended", "kill", "--", "true"}, 125, "one of term, usr1, usr2"},
		"bad lease":      {[]string{"--lease", "25h", "--", "true"}, 125, "lease"},
		"bad kill-after": {[]string{"--kill-after", "-1s", "--", "true"}, 125, "--kill-after: -1s; must be at least 0s"},

		"kill-after beyond the lease":         {[]string{"-q", "--lease", "47s", "--kill-after", "15s", "--", "true"}, 125, "give a lease of at least 48s, or none"},
		"kill-after within the lease":         {[]string{"--lease", "48s", "--kill-after", "15s", "--", "true"}, 0, ""},
		"kill-after beyond the longest lease": {[]string{"--kill-after", "9h", "--", "true"}, 125, "HOLDFAST_MAX_LEASE"},
		"kill-after beyond any lease":         {[]string{"--kill-after", "2000000h", "--", "true"}, 125, "a third of the lease"},
		"kill-after only for --max-hold":      {[]string{"--on-lost", "kill", "--lease", "47s", "--kill-after", "9h", "--", "true"}, 0, ""},
		"list of keys":                        {[]string{"--also-key", "a,b", "--", "true"}, 125, `--also-key: "a,b" looks like a list`},
		"flag as a key":                       {[]string{"--also-key", "--try", "--", "true"}, 125, `--also-key: "--try" looks like a flag`},
		"escaped key":                         {append([]string{"--also-key", `\-a\,b`}, shellArgs(`echo "$HOLDFAST_RUN_KEYS" >&2`)...), 0, "job\n-a,b\n"},
	} {
		t.Run(name, func(t *testing.T) {
			o := s.startRun("job", c.args...).wantExit(c.code)
			if !strings.Contains(o.stderr, c.stderr) || c.stderr == "" && o.stderr != "" {
				t.Errorf("standard error %q; want %q in it", o.stderr, c.stderr)
			}
			s.wantFree("job")
		})
	}
}

func TestRunNotAcquired(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.holdLock("job")
	for _, c := range []struct {
		args   []string
		stderr string
	}{
		{[]string{"--try"}, "holdfast: \"job\" is taken\n"},
		{[]string{"--wait", "0"}, "holdfast: \"job\" is taken\n"},
		{[]string{"--wait", "50ms"}, "holdfast: \"job\" was not granted within 50ms\n"},
		{[]string{"--try", "--quiet"}, ""},
	} {
		o := s.startRun("job", append(c.args, "--", "echo", "ran")...).wantExit(exitNotAcquired)
		if message, _, _ := strings.Cut(o.stderr, `  "job" is held by holder`); o.stdout != "" || message != c.stderr {
			t.Errorf("%v: printed %q and %q; want nothing and %q", c.args, o.stdout, o.stderr, c.stderr)
		}
	}
}

func TestRunPassesTheEnvironment(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_AUTH_TOKEN=let-me-in-at-once")
	cmd := exec.Command(holdfast.Path(), "run", "a key", "--", "env")
	cmd.Env = append(s.env(), "HOLDFAST_AUTH_TOKEN=let-me-in-at-once", "HOLDFAST_CLUSTER_SECRET=hush", "HOLDFAST_CLUSTER_SECRET_FILE=/x",
		"HOLDFAST_TOKENS_FILE=/y", "HOLDFAST_KEY=old", "HOLDFAST_FENCING_TOKEN=1", "OTHER=stays")
	o := startProcess(t, cmd).wantExit(0)
	env := strings.Split(strings.TrimSpace(o.stdout), "\n")
	for _, want := range []string{"HOLDFAST_KEY=a key", "HOLDFAST_ADDRS=" + s.nativeAddr, "OTHER=stays"} {
		if !slices.Contains(env, want) {
			t.Errorf("%q is missing in %q", want, env)
		}
	}
	tokens := 0
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		if name == envAuthToken || slices.Contains(serverSecretVars, name) {
			t.Errorf("the command sees %s", name)
		}
		if name == "HOLDFAST_FENCING_TOKEN" {
			tokens++
			if n, err := strconv.ParseUint(value, 10, 64); err != nil || n < 2 {
				t.Errorf("token %q", value)
			}
		}
	}
	if tokens != 1 {
		t.Errorf("%d fencing tokens", tokens)
	}
}

func TestRunPassesStandardStreams(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	cmd := exec.Command(holdfast.Path(), append([]string{"run", "job"}, shellArgs("cat; echo err >&2")...)...)
	cmd.Env, cmd.Stdin = s.env(), strings.NewReader("in\n")
	if o := startProcess(t, cmd).wantExit(0); o.stdout != "in\n" || o.stderr != "err\n" {
		t.Errorf("printed %q and %q", o.stdout, o.stderr)
	}
}

func TestRunExtendsTheLease(t *testing.T) {
	harness.Slow(t)
	t.Parallel() // waits for leases to expire
	s := startServer(t)
	p := s.startRun("job", append([]string{"--lease", "3s"}, shellArgs(waitForever)...)...)
	p.wantLine("ready")
	s.mustRunCLI("acquire", "other", "--lease", "9s")
	s.mustRunCLI("acquire", "other", "--lease=30s", "--wait", "20s") // returns after three of the job's leases
	s.wantHeld("job")
	p.signal(unix.SIGTERM)
	p.wantExit(143)
	s.wantFree("job")
}

// Each signal sent to holdfast reaches the command exactly once.
func TestRunForwardsSignals(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	names := []string{"HUP", "INT", "QUIT", "USR1", "USR2", "ALRM", "WINCH"}
	var traps strings.Builder
	for _, name := range names {
		fmt.Fprintf(&traps, "trap 'echo %s' %s; ", name, name)
	}
	p := s.startRun("job", shellArgs(traps.String()+"trap 'echo TERM; kill -KILL $PID; exit 3' TERM; "+waitForever)...)
	p.wantLine("ready")
	for _, name := range names {
		p.signal(unix.SignalNum("SIG" + name))
		p.wantLine(name)
	}
	p.signal(unix.SIGUSR1)
	p.wantLine("USR1") // no earlier signal was delivered twice
	s.wantHeld("job")
	p.signal(unix.SIGTERM)
	p.wantLine("TERM")
	p.wantExit(3)
}

func TestRunSignalWhileWaiting(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for _, sig := range []syscall.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1} {
		t.Run(unix.SignalName(sig), func(t *testing.T) {
			h := s.holdLock("job")
			p := s.startRun("job", "--", "echo", "ran")
			h.awaitWaiter()
			p.signal(sig)
			o := p.wantExit(exitSignalBase + int(sig))
			if want := fmt.Sprintf("holdfast: signal %s while waiting for \"job\": withdrawn\n", unix.SignalName(sig)); o.stdout != "" || o.stderr != want {
				t.Errorf("printed %q and %q; want nothing and %q", o.stdout, o.stderr, want)
			}
			h.release()
			s.wantFree("job")
		})
	}
}

// SIGWINCH does not cancel the wait.
func TestRunWindowChangeWhileWaiting(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	p := s.startRun("job", "--", "echo", "ran")
	h.awaitWaiter()
	p.signal(unix.SIGWINCH)
	h.release()
	p.wantLine("ran")
	p.wantExit(0)
}

// A signal that was ignored at startup stays ignored, also in the command.
func TestRunKeepsSignalsIgnored(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startCLI(`trap '' HUP INT; exec "$@"`, append([]string{"run", "job"}, shellArgs(waitForever)...)...)
	p.wantLine("ready")
	p.signal(unix.SIGHUP)
	p.signal(unix.SIGINT)
	p.signal(unix.SIGTERM)
	p.wantExit(143)
}

// If a forwarded signal kills the command, its descendants get the signal too.
func TestRunSignalTerminatesDescendants(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", shellArgs(`sleep 1000 & echo $!; wait`)...)
	pid, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	p.signal(unix.SIGTERM)
	p.wantExit(143)
	wantEOF(t, p.stdout)
	if err := unix.Kill(pid, 0); !tracksByPolling && err != unix.ESRCH { // elsewhere it is a zombie until init reaps it
		t.Errorf("the command's child after the end: %v", err)
	}
	s.wantFree("job")
}

func TestRunLostLock(t *testing.T) {
	t.Parallel()
	const onTerm = `trap 'echo term; kill -KILL $PID; exit 0' TERM; `
	for name, c := range map[string]struct {
		args   []string
		script string
		lines  []string // expected output after "ready"
		code   int
		stderr string
	}{
		"term":            {nil, onTerm + waitForever, []string{"term"}, exitLost, "ending the command (SIGTERM, SIGKILL after 850ms)"},
		"term is ignored": {[]string{"--kill-after", "10ms"}, `trap '' TERM; ` + waitForever, nil, exitLost, "ending the command"},
		"kill":            {[]string{"--on-lost", "kill"}, onTerm + waitForever, nil, exitLost, "killing the command"},
		"ignore":          {[]string{"--on-lost", "ignore"}, "echo ready; sleep 6; echo done; exit 3", []string{"done"}, 3, "the command continues without it"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startRun("job", append(append([]string{"--lease", "3s"}, c.args...), shellArgs(c.script)...)...)
			p.wantLine("ready")
			s.process.Kill()
			for _, line := range c.lines {
				p.wantLine(line)
			}
			o := p.wantExit(c.code)
			if !strings.Contains(o.stderr, c.stderr) || !strings.Contains(o.stderr, "its lease expired") || o.stdout != "" {
				t.Errorf("printed %q and %q; want %q in it", o.stdout, o.stderr, c.stderr)
			}
		})
	}
}

func TestRunTerminatesJobBeforeLeaseExpires(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--lease", "3s", "--kill-after", "850ms"}, shellArgs(`trap 'echo term; kill -KILL $PID; exit 0' TERM; `+waitForever)...)...)
	p.wantLine("ready")
	s.process.Signal(unix.SIGSTOP)
	p.wantLine("term")
	s.process.Signal(unix.SIGCONT)
	o := p.wantExit(exitLost)
	if want := `the lease of "job" was not extended in time: ending the command (SIGTERM, SIGKILL after 850ms)`; !strings.Contains(o.stderr, want) {
		t.Errorf("standard error %q; want %q in it", o.stderr, want)
	}
	s.mustRunCLI("acquire", "job", "--lease=30s", "--wait", "10s")
}

func TestRunSignalsContention(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for name, c := range map[string]struct {
		script string
		code   int
	}{
		"usr1": {`trap 'echo told; kill -KILL $PID; exit 3' USR1; ` + waitForever, 3},
		"term": {waitForever, 143},
	} {
		t.Run(name, func(t *testing.T) {
			p := s.startRun("job", append([]string{"--on-contended", name}, shellArgs(c.script)...)...)
			p.wantLine("ready")
			s.holdLock("job").release() // granted once the command has exited
			o := p.wantExit(c.code)
			if want := `others wait for "job": the command was sent SIG` + strings.ToUpper(name); !strings.Contains(o.stderr, want) {
				t.Errorf("standard error %q; want %q in it", o.stderr, want)
			}
		})
	}
}

// While holdfast is stopped, the lease is not extended, and the next waiter gets the lock.
func TestRunStoppedBeyondTheLease(t *testing.T) {
	t.Parallel() // waits for the lease to expire
	s := startServer(t)
	p := s.startRun("job", append([]string{"--lease", "3s", "--kill-after", "850ms"}, shellArgs(`trap 'echo term; kill -KILL $PID; exit 0' TERM; `+waitForever)...)...)
	p.wantLine("ready")
	p.signal(unix.SIGSTOP)
	h := s.holdLock("job") // granted when the lease has expired
	p.signal(unix.SIGCONT)
	p.wantLine("term")
	p.wantExit(exitLost)
	h.release() // succeeds only if the new holder still has the lock
}

// If the command exits before the loss of the lock is noticed, the release detects it.
func TestRunReleaseFindsTheLockLost(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", shellArgs(`echo "$HOLDFAST_FENCING_TOKEN"; sleep 1000`)...)
	token := p.nextLine()
	s.mustRunCLI("release", "job", token) // without run's knowledge
	p.signal(unix.SIGTERM)
	o := p.wantExit(exitLost)
	if !strings.Contains(o.stderr, "the command was not protected to its end") {
		t.Errorf("standard error %q", o.stderr)
	}
}

// When holdfast is killed, the command gets SIGTERM, and the lock stays held until its lease
// expires.
func TestRunKilled(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	report := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(report, 0o600); err != nil {
		t.Fatal(err)
	}
	p := s.startRun("job", shellArgs(fmt.Sprintf(`exec 9<>%s; trap 'echo term >&9; kill -KILL $PID; exit' TERM; %s`, report, waitForever))...)
	p.wantLine("ready")
	f, err := os.OpenFile(report, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.SetReadDeadline(time.Now().Add(harness.Timeout))
	p.signal(unix.SIGKILL)
	buf := make([]byte, 16)
	if n, err := f.Read(buf); err != nil || string(buf[:n]) != "term\n" {
		t.Errorf("the command reports %q, %v", buf[:n], err)
	}
	s.wantHeld("job")
	p.wantExit(-1)
}

func TestRunSemaphoreAndShared(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for key, flags := range map[string][]string{"semaphore": {"--slots", "2"}, "shared": {"--shared"}} {
		first := s.startRun(key, append(flags, shellArgs(waitForever)...)...)
		first.wantLine("ready")
		second := s.startRun(key, append(flags, shellArgs("echo ready; exit 0")...)...)
		second.wantLine("ready")
		second.wantExit(0)
		o := s.startRun(key, "--try", "--", "true").wait()
		if o.code == 0 {
			t.Errorf("%s: an exclusive lock beside it", key)
		}
		first.signal(unix.SIGTERM)
		first.wantExit(143)
	}
}

// A wait, limited or not, continues across a server restart.
func TestRunWaitsThroughARestart(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"without bound": nil, "bounded": {"--wait", "1m"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			h := s.holdLock("job")
			p := s.startRun("job", append(args, "--", "echo", "ran")...)
			h.awaitWaiter()
			s.process.Kill()
			startServer(t, "HOLDFAST_NATIVE_ADDR="+s.nativeAddr)
			p.wantLine("ran")
			p.wantExit(0)
		})
	}
}

// A limited wait ends even if the server never comes back.
func TestRunServerGoneWhileWaiting(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	p := s.startRun("job", "--wait", "1s", "--", "echo", "ran")
	h.awaitWaiter()
	s.process.Kill()
	// Either the wait or the search for a server may time out first.
	if o := p.wait(); o.stdout != "" || o.code != exitFailure && o.code != exitNotAcquired {
		t.Errorf("%+v", o)
	}
}

func TestRunChoosesALeaseForKillAfter(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for flags, want := range map[string]float64{"--kill-after 1h": 3*3600 + 3, "--kill-after 1s": 30, "--kill-after 1s --lease 10m": 600} {
		p := s.startScript("job "+flags, waitForever)
		p.wantLine("ready")
		if left := float64(s.holderOf("job").Lease); left > want || left < want-20 {
			t.Errorf("%s: %v s of the lease are left; want about %v", flags, left, want)
		}
		p.signal(unix.SIGTERM)
		p.wantExit(143)
	}
}
