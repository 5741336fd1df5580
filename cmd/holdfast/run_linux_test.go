package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/httpapi"
)

func TestClosedPipes(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	for want, args := range map[int][]string{
		exitFailure: {"acquire", "job", "--lease=30s"},
		7:           {"run", "job", "-v", "--", "sh", "-c", "sleep 1.2 & exit 7"},
		141:         {"run", "job", "--", "yes"}, // the command still gets SIGPIPE
	} {
		cmd := exec.Command(holdfast.Path(), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = s.env(), w, w
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("%v: %v; want %d", args, err, want)
		}
		s.wantFree("job")
	}
}

// A shell runs its trap only after its foreground child has exited, so the child must get the
// signal too.
func TestLostLockSignalsEveryProcess(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startRun("job", append([]string{"--kill-after", "1h"}, shellArgs(`trap 'echo term' TERM; sh -c 'echo ready; exec sleep 1000'; true`)...)...)
	p.wantLine("ready")
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	p.wantLine("term")
	p.wantExit(exitLost)
}

func TestLostLockWhileStderrIsFull(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	fifo := t.TempDir() + "/fifo"
	p := s.startCLI(fmt.Sprintf(`mkfifo %s; exec "$@" 2<>%[1]s`, fifo),
		append([]string{"run", "job"}, shellArgs(`trap 'echo term; exit' TERM; timeout 0.3 yes >&2; `+waitForever)...)...)
	p.wantLine("ready")
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	p.wantLine("term")
}

func TestSIGKILLEndsGrandchildren(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	clearEnv := "env -i"
	if tracksByPolling { // polling finds this orphan by its environment
		clearEnv = ""
	}
	for _, victim := range []string{"run", "guardian"} {
		p := s.startRun(victim, append([]string{"--kill-after", "50ms"},
			shellArgs(`echo $PPID; (`+clearEnv+` setsid sh -c 'trap "" TERM; echo ready; exec sleep 100' &); sleep 100`)...)...)
		pid, err := strconv.Atoi(p.nextLine())
		if err != nil {
			t.Fatal(err)
		}
		p.wantLine("ready")
		if victim == "run" {
			pid = p.cmd.Process.Pid
		}
		unix.Kill(pid, unix.SIGKILL)
		if p.stdout.Scan() || p.stdout.Err() != nil { // EOF comes when the last process exits
			t.Errorf("%s was killed, and the job goes on: %v", victim, p.stdout.Err())
		}
	}
}

func TestGuardianTerminatesJobOfStoppedRun(t *testing.T) {
	t.Parallel()
	// SIGTERM is due 1 s before the lease expires, but SIGKILL only 150 ms before, which a loaded
	// machine can miss. Without the lease deadline, SIGKILL would be 4 s late.
	for name, c := range map[string]struct {
		trap    string
		slackMS int
	}{
		"SIGTERM": {},
		"SIGKILL": {`trap '' TERM; `, 850},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startRun("job", append([]string{"--lease", "3s"}, shellArgs(c.trap+`echo $$; exec sleep 1000`)...)...)
			pid, err := strconv.Atoi(p.nextLine())
			if err != nil {
				t.Fatal(err)
			}
			job, err := unix.PidfdOpen(pid, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(job)
			p.signal(unix.SIGSTOP)
			s.holdLock("job")
			ended, err := 0, error(unix.EINTR)
			for err == unix.EINTR {
				ended, err = unix.Poll([]unix.PollFd{{Fd: int32(job), Events: unix.POLLIN}}, c.slackMS)
			}
			if ended != 1 {
				t.Errorf("the job still runs although the key has a new holder: %v", err)
			}
			p.signal(unix.SIGCONT)
			p.wantExit(exitLost)
		})
	}
}

func TestGuardianIsTransparent(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startCLI(`exec "$@" 3>&1`, append([]string{"run", "job"}, shellArgs(`echo inherited >&3; kill $PPID; exec sleep 100`)...)...)
	p.wantLine("inherited")
	p.wantExit(143)
}

func TestHoldAtLeast(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_MAX_LEASE=1h")
	s.startRun("job", "--hold-at-least", "4m", "--", "false").wantExit(1)
	var lock httpapi.Lock
	if err := json.Unmarshal([]byte(s.mustRunCLI("show", "job", "-o", "json")), &lock); err != nil || len(lock.Holders) != 1 {
		t.Fatal(lock, err)
	}
	if h := lock.Holders[0]; h.HeldFor+h.Lease < 239.9 || h.Lease > 240 {
		t.Errorf("%+v", h)
	}
	s.startRun("job", "--hold-at-least", "4m", "--", "true").wantExit(exitNotAcquired)

	s.startRun("long", "--hold-at-least", "10ms", "--", "sleep", "0.1").wantExit(0)
	s.wantFree("long")
	o := s.startRun("long", "--hold-at-least", "1d", "--", "echo", "ran").wantExit(exitFailure)
	if o.stdout != "" || !strings.Contains(o.stderr, "--hold-at-least: 24h; must be at most 1h") {
		t.Errorf("%+v", o)
	}
	s.wantFree("long")
}

func TestRunExplainsItsWait(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	quiet := s.startCLI(`HOLDFAST_KEY=job exec "$@"`, "run", "job", "-q", "--", "true")
	h.awaitWaiter()
	p := s.startRun("job", "--addr", s.nativeAddr, "--", "true")
	p.awaitStderr()
	h.release()
	if o := p.wantExit(0); !strings.HasPrefix(o.stderr, `holdfast: waiting for "job", held by holder for `) {
		t.Errorf("%+v", o)
	}
	if o := quiet.wantExit(0); o.stderr != "" {
		t.Errorf("-q: %+v", o)
	}
}
