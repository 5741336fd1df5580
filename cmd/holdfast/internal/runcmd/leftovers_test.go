//go:build unix

package runcmd

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/child"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/supervise"
)

// leftoverJob is a job whose processes outlive its command. It records what is done to them, and when.
type leftoverJob struct {
	fakeJob
	began   time.Time
	actions []string
}

func (j *leftoverJob) Signal(syscall.Signal) error    { return nil }
func (j *leftoverJob) HasHandler(syscall.Signal) bool { return true }
func (j *leftoverJob) SignalAll(sig syscall.Signal)   { j.record(cli.SignalName(sig)) }
func (j *leftoverJob) Detach()                        { j.record("detach") }

func (j *leftoverJob) record(action string) {
	j.actions = append(j.actions, fmt.Sprint(action, " ", time.Since(j.began)))
}

// superviseLeftovers plays one step a second on a fake clock, with --kill-after 10s. It returns the
// job's actions and run's warnings.
func superviseLeftovers(t *testing.T, steps string, configure func(*runner)) (actions, warnings string) {
	synctest.Test(t, func(t *testing.T) {
		f, c := newKeysFixture(t, supervise.OnLostTerm)
		if err := f.acquire(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		job := &leftoverJob{exited: make(chan child.Status), gone: make(chan struct{}), began: time.Now()}
		signals := make(chan os.Signal)
		f.process, f.signals = job, signals
		f.contentionNotices = make(chan string)
		f.warnings = &warningPrinter{queue: make(chan string, maxQueuedWarnings)}
		f.options.KillAfter = 10 * time.Second
		configure(f.runner)
		go f.supervise(t.Context(), supervise.NewJob(&f.options, time.Now()))
		for step := range strings.SplitSeq(steps, ", ") {
			switch verb, object, _ := strings.Cut(step, " "); verb {
			case "signal": // to run
				signals <- unix.SignalNum(object)
			case "waiter":
				f.options.OnContended = supervise.Signal(cli.ContentionSignals[object])
				f.contentionNotices <- "a"
			case "loss":
				f.losses <- errors.New("revoked")
			case "exit":
				job.exited <- child.Status{Code: 1, Signal: unix.SignalNum(object), Interrupted: object == "Ctrl-C"}
			default:
				t.Errorf("unknown step %q", step)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(15 * time.Second)
		close(job.gone)
		synctest.Wait()
		actions = strings.Join(job.actions, ", ")
		for len(f.warnings.queue) > 0 {
			warnings += <-f.warnings.queue + "\n"
		}
	})
	return actions, warnings
}

// Detaching releases the lock, so it is only for a command that nobody has stopped.
func TestWhatHappensToLeftoverProcesses(t *testing.T) {
	for _, c := range []struct{ steps, byDefault, releaseOnExit string }{
		{"exit", "", "detach 100ms"},
		{"exit, signal SIGUSR1", "", "detach 100ms"},
		{"exit, waiter usr1", "", "detach 100ms"},
		{"exit, waiter term", "SIGTERM 1.2s", "detach 100ms"},

		// The signal went to the command alone.
		{"exit SIGHUP", "", ""},
		{"exit SIGINT", "", ""},
		{"exit SIGQUIT", "", ""},
		{"exit SIGTERM", "", ""},
		{"exit Ctrl-C", "", ""},
		{"exit SIGTERM, waiter term", "SIGTERM 1.2s", "SIGTERM 1.2s"},

		{"signal SIGTERM, exit", "", ""},
		{"signal SIGTERM, exit SIGKILL", "", ""},
		{"signal SIGTERM, exit SIGTERM", "SIGTERM 1s", "SIGTERM 1s"},
		{"signal SIGTERM, signal SIGUSR1, exit", "", ""},
		{"signal SIGTERM, signal SIGUSR1, exit SIGTERM", "SIGTERM 2s", "SIGTERM 2s"},
		{"signal SIGHUP, exit SIGHUP", "SIGHUP 1s", "SIGHUP 1s"},
		{"signal SIGHUP, exit, signal SIGHUP", "SIGHUP 2s", "SIGHUP 2s"},
		{"signal SIGUSR1, exit", "", "detach 1.1s"},
		{"signal SIGUSR1, signal SIGUSR2, exit SIGUSR1", "", ""}, // the deadline ends them, as after a crash
		{"signal SIGUSR1, signal SIGUSR2, exit SIGUSR2", "", ""},

		{"waiter term, exit", "", "SIGTERM 11s"},
		{"waiter term, exit SIGTERM", "SIGTERM 1s", "SIGTERM 1s"},
		{"waiter term, exit, loss", "", ""}, // the deadline ends them
		{"waiter usr1, exit", "", "detach 1.1s"},
		{"waiter usr1, exit SIGUSR1", "", ""},
	} {
		for releaseOnExit, want := range map[bool]string{false: c.byDefault, true: c.releaseOnExit} {
			if got, _ := superviseLeftovers(t, c.steps, func(r *runner) { r.options.ReleaseOnExit = releaseOnExit }); got != want {
				t.Errorf("%s (--release-on-exit=%t): %q; want %q", c.steps, releaseOnExit, got, want)
			}
		}
	}
}

// The workers of a command that has crashed are never detached. With --release-on-exit, the deadline ends them.
func TestLeftoversOfACrashedCommand(t *testing.T) {
	for _, steps := range []string{"exit SIGSEGV", "exit SIGUSR1", "signal SIGUSR1, exit SIGSEGV"} {
		for _, releaseOnExit := range []bool{false, true} {
			got, warnings := superviseLeftovers(t, steps, func(r *runner) { r.options.ReleaseOnExit = releaseOnExit })
			ended := strings.Contains(warnings, "ending them (SIGTERM, SIGKILL after 10s), because a signal has killed the command")
			if got != "" || ended != releaseOnExit {
				t.Errorf("%s (--release-on-exit=%t): %q, %q", steps, releaseOnExit, got, warnings)
			}
		}
	}
}

func TestMaxHoldLeavesLeftoversToTheDeadline(t *testing.T) {
	actions, _ := superviseLeftovers(t, "waiter term, exit", func(r *runner) { r.options.ReleaseOnExit, r.options.MaxHold = true, 5*time.Second })
	if actions != "" {
		t.Errorf("a second signal interrupts their cleanup: %s", actions)
	}
}

func TestWarningsAboutLeftoverProcesses(t *testing.T) {
	for _, c := range []struct {
		steps, flag, warning string
		want                 bool
	}{
		{"exit", "", "see --release-on-exit", true},
		{"exit", "-q", "see --release-on-exit", true},
		{"exit", "--release-on-exit", "see --release-on-exit", false},
		{"exit SIGTERM", "", "see --release-on-exit", true},
		{"exit SIGTERM", "--release-on-exit", "the lock is kept until they end\n", true},
		{"waiter term, exit", "--release-on-exit", "SIGTERM, because others wait", true},
	} {
		_, warnings := superviseLeftovers(t, c.steps, func(r *runner) {
			r.options.ReleaseOnExit = c.flag == "--release-on-exit"
			r.warnings.quiet = c.flag == "-q"
		})
		if strings.Contains(warnings, c.warning) != c.want {
			t.Errorf("%+v: %q", c, warnings)
		}
	}
}
