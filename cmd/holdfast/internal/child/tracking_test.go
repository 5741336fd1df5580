//go:build linux && !maclogic

package child

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// reporter is a shell command that prints its PID, and then the name of each signal that it gets.
const reporter = `sh -c 'for s in HUP TERM WINCH; do trap "echo $s >&9" $s; done; echo $$ >&9; while :; do sleep 0.01; done'`

// startTracked is startScript without a guardian.
func startTracked(t *testing.T, how tracking, text string) (s *runningScript, job tree) {
	s = startScriptWith(t, "exec 2>/dev/null; "+text, func(c *Command, d Deadline) (_ Process, err error) {
		c.Marker = newMarker()
		if job, err = how.start(c, d); err != nil {
			return nil, err
		}
		return newWatchdog(job, c, d), nil
	})
	return s, job
}

// forEachTracking runs test on a script, once with a subreaper and once with polling.
func forEachTracking(t *testing.T, text string, test func(*runningScript, tree)) {
	for _, how := range []tracking{bestTracking(), polling} {
		t.Run(how.mode, func(t *testing.T) { test(startTracked(t, how, text)) })
	}
}

func (s *runningScript) wantLine(want string) {
	s.t.Helper()
	if got := s.readLine(); got != want {
		s.t.Fatalf("the script says %q; want %q", got, want)
	}
}

// wantUnsignalled checks that a reporter has nothing to report. A shell handles lower signals first.
func (s *runningScript) wantUnsignalled(job tree, pid int) {
	s.t.Helper()
	if p, polled := job.(*polledTree); polled {
		p.check()
	}
	unix.Kill(pid, unix.SIGWINCH)
	s.wantLine("WINCH")
}

func isRunning(pid int) bool {
	state := statOf(pid).State
	return state != "" && state != "Z" && state != "X"
}

func TestEachTrackingEndsEveryProcess(t *testing.T) {
	const worker = `sh -c 'echo $$ >&9; exec sleep 100'`
	for name, text := range map[string]string{
		"no environment": `env -i ` + worker + ` & wait`,
		"orphan":         `pid=$(setsid sleep 100 >/dev/null & echo $!); echo $pid >&9; exec sleep 100`,
		"stopped":        `sleep 100 & kill -STOP $!; until grep -q stopped /proc/$!/status; do :; done; echo $! >&9; wait`,
	} {
		for _, sig := range []syscall.Signal{unix.SIGTERM, unix.SIGKILL} {
			t.Run(name+", "+sig.String(), func(t *testing.T) {
				forEachTracking(t, text, func(s *runningScript, _ tree) {
					pid := s.readPID()
					s.SignalAll(sig)
					s.wantGone()
					if status := s.awaitStatus(); status.Signal != sig || isRunning(pid) {
						s.t.Errorf("status %+v, and the worker runs: %t", status, isRunning(pid))
					}
				})
			})
		}
	}
}

// The command survives the signals, and the reporter is the child of an orphan.
func TestEachSignalReachesAProcessOnce(t *testing.T) {
	forEachTracking(t, `( (trap : HUP TERM; `+reporter+`; :) &); trap '' HUP TERM; exec sleep 100`, func(s *runningScript, job tree) {
		pid := s.readPID()
		for _, name := range []string{"HUP", "TERM"} {
			job.signalAll(unix.SignalNum("SIG"+name), false)
			s.wantLine(name)
			job.signalAll(unix.SignalNum("SIG"+name), false)
			s.wantUnsignalled(job, pid)
		}
	})
}

func TestWhenACleanupProcessIsSignalled(t *testing.T) {
	const script = `cleanup() { ` + reporter + `; }; trap cleanup TERM; echo ready >&9; while :; do sleep 0.01; done`
	for name, c := range map[string]struct {
		delegated bool // the first signal
		then      func(tree)
		want      string
	}{
		"orphaned":                  {false, func(job tree) { job.Signal(unix.SIGKILL) }, "TERM"},
		"repeat":                    {false, func(job tree) { job.signalAll(unix.SIGTERM, false) }, "TERM"},
		"delegated repeat":          {false, func(job tree) { job.signalAll(unix.SIGTERM, true) }, ""},
		"repeat after a delegation": {true, func(job tree) { job.signalAll(unix.SIGTERM, false) }, ""},
		"another signal":            {true, func(job tree) { job.signalAll(unix.SIGHUP, true) }, "HUP"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachTracking(t, script, func(s *runningScript, job tree) {
				s.wantLine("ready")
				job.signalAll(unix.SIGTERM, c.delegated)
				pid := s.readPID()
				s.wantUnsignalled(job, pid)
				c.then(job)
				if c.want != "" {
					s.wantLine(c.want)
				}
				s.wantUnsignalled(job, pid)
			})
		})
	}
}

// Detaching would let --release-on-exit release the lock while processes are still cleaning up.
func TestTerminatingJobIsNotDetached(t *testing.T) {
	for name, terminate := range map[string]func(tree){
		"own signal":       func(job tree) { job.SignalAll(unix.SIGTERM) },
		"delegated signal": func(job tree) { job.signalAll(unix.SIGHUP, true) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachTracking(t, reporter+" & wait", func(s *runningScript, job tree) {
				s.readPID()
				s.Signal(unix.SIGKILL)
				s.awaitStatus()
				terminate(job)
				job.Detach()
				s.wantNotGone()
			})
		})
	}
}

func TestPollingStartsNoOverdueCommand(t *testing.T) {
	if _, err := startPolled(&Command{Path: "/bin/sh", Args: []string{"sh", "-c", ":"}}, Deadline{Term: time.Now()}); !errors.Is(err, ErrOverdue) {
		t.Errorf("error %v; want %v", err, ErrOverdue)
	}
}

// Only a listing from before the command's exit can show that the worker belongs to the job.
func TestPollingKeepsAWorkerWithoutTheMarker(t *testing.T) {
	s, job := startTracked(t, polling, `sleep 0.05; env -i `+reporter+` & wait`)
	p, pid := job.(*polledTree), s.readPID()
	harness.Poll(t, "a listing", func() bool { return p.remaining()[pid] != 0 })
	unix.Kill(p.pid, unix.SIGKILL)
	s.awaitStatus()
	p.check()
	s.wantNotGone()
	s.SignalAll(unix.SIGTERM)
	s.wantLine("TERM")
}

// The script stands for a polling guardian that exits although a process of its job still runs.
func TestRunEndsWhatAPollingGuardianHasMissed(t *testing.T) {
	for name, c := range map[string]struct {
		status                    string
		overdue, signalled, ended bool
	}{
		"detached":        {status: "0"},
		"guardian failed": {status: "1", ended: true},
		"deadline":        {status: "0", overdue: true, ended: true},
		"SignalAll":       {status: "0", signalled: true, ended: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, guardian := startTracked(t, polling, `trap 'exit `+c.status+`' USR1; `+reporter+` & wait`)
			missed := s.readPID()
			_, reported := startTracked(t, polling, "exec sleep 100") // known only from the guardian's report
			_, stranger := startTracked(t, polling, "exec sleep 100") // it has reused a PID in that report
			remaining := reported.(*polledTree).remaining()
			remaining[stranger.commandPID()] = 1
			s.Signal(unix.SIGUSR1)

			g := &guardedProcess{
				guardian: guardian, requests: gob.NewEncoder(io.Discard),
				overdueSignals: make(chan syscall.Signal, 1), exited: make(chan Status, 1), gone: make(chan struct{}),
			}
			var events bytes.Buffer
			out := gob.NewEncoder(&events)
			if c.overdue {
				out.Encode(jobEvent{Overdue: unix.SIGTERM})
			}
			if c.signalled {
				g.SignalAll(unix.SIGTERM)
			}
			out.Encode(jobEvent{Remaining: remaining})
			go g.wait(gob.NewDecoder(&events), nil)
			harness.Poll(t, "the end of the job", func() bool { return isClosed(g.gone) })

			running := []bool{isRunning(missed), isRunning(reported.commandPID()), isRunning(stranger.commandPID())}
			if running[0] {
				unix.Kill(missed, unix.SIGKILL)
			}
			if want := []bool{!c.ended, !c.ended, true}; !slices.Equal(running, want) {
				t.Errorf("running: %v; want %v", running, want)
			}
		})
	}
}

// delegationRecorder is a tree that records the signals delegated to it.
type delegationRecorder struct {
	tree
	signals []syscall.Signal
}

func (r *delegationRecorder) signalAll(sig syscall.Signal, delegated bool) {
	if delegated {
		r.signals = append(r.signals, sig)
	}
}

// The outer run may be of another release, so the carriers cannot change.
func TestEveryTerminationSignalCanBeDelegated(t *testing.T) {
	want := []syscall.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM}
	for sent, how := range map[[4]syscall.Signal]tracking{
		{41, 42, 43, 55}: bestTracking(),
		{unix.SIGXFSZ, unix.SIGXCPU, unix.SIGIO, unix.SIGVTALRM}: polling,
	} {
		requests := make(chan os.Signal, len(sent))
		for _, carrier := range sent {
			requests <- carrier
		}
		close(requests)
		var job delegationRecorder
		serveDelegatedSignals(requests, how.carriers, &job)
		if !slices.Equal(job.signals, want) {
			t.Errorf("%s: %v; want %v", how.mode, job.signals, want)
		}
	}
}
