package main

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const countSignalsArg = "count-signals"

// With countSignalsArg, the test binary acts as the job that these tests run.
func init() {
	if slices.Equal(os.Args[1:], []string{countSignalsArg}) {
		countSignals()
		unix.Exit(0) // os.Exit sleeps for a second under the race detector
	}
}

// countSignals is a job that prints how many signals it receives within 300 ms of the first.
func countSignals() {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	fmt.Println("ready")
	<-signals
	time.Sleep(300 * time.Millisecond)
	fmt.Println("signals:", 1+len(signals))
}

// nestedRunArgs returns the arguments for three nested runs, on the keys a, b and c, around job. A
// shell stays alive between the first two.
func nestedRunArgs(outerFlags, innerFlags string, job ...string) []string {
	return slices.Concat([]string{"run", "a"}, strings.Fields(outerFlags), shellArgs(`"$@"; exit`), []string{"sh"},
		[]string{holdfast.Path(), "run", "b"}, strings.Fields(innerFlags), []string{"--"},
		[]string{holdfast.Path(), "run", "c"}, strings.Fields(innerFlags), []string{"--"}, job)
}

func TestNestedRunSignalsItsJobOnce(t *testing.T) {
	t.Parallel()
	lose := func(keys ...string) func(*testServer, *cliProcess) {
		return func(s *testServer, _ *cliProcess) {
			for _, key := range keys {
				s.mustRunCLI("force-release", key, "--reason", "test", "--yes")
			}
		}
	}
	for name, c := range map[string]struct {
		outer, inner string
		cause        func(*testServer, *cliProcess)
	}{
		"outer lock lost":  {cause: lose("a")},
		"middle lock lost": {cause: lose("b")},
		"two locks lost":   {cause: lose("c", "a")},
		"SIGTERM":          {cause: func(_ *testServer, p *cliProcess) { p.signal(unix.SIGTERM) }},
		"SIGHUP":           {cause: func(_ *testServer, p *cliProcess) { p.signal(unix.SIGHUP) }},
		"run killed":       {cause: func(_ *testServer, p *cliProcess) { p.signal(unix.SIGKILL) }},
		// The lease and --max-hold count from the grant, so they must cover the startup of three runs and the job.
		"server gone": {outer: "--lease 12s", inner: "--lease 12s", cause: func(s *testServer, _ *cliProcess) { s.process.Kill() }},
		"--max-hold":  {outer: "--max-hold 12s", inner: "--max-hold 12s", cause: func(*testServer, *cliProcess) {}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startCLI("", nestedRunArgs(c.outer, c.inner, os.Args[0], countSignalsArg)...)
			p.wantLine("ready")
			c.cause(s, p)
			p.wantLine("signals: 1")
			p.wait()
		})
	}
}

func TestNestedRunAtATerminal(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	x, cmd := startAtTerminal(t, s.env(), append([]string{holdfast.Path()}, nestedRunArgs("", "", os.Args[0], countSignalsArg)...)...)
	x.wantLine("ready")
	x.typeKeys("\x03")
	x.wantLine("signals: 1")
	cmd.Wait()
}

// The inner job's shell runs its trap only after its foreground child has exited, so the child must
// get the signal too.
func TestNestedRunSignalsEveryProcess(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	job := shellArgs(`trap 'echo term' TERM; sh -c 'echo ready; exec sleep 1000'; true`)[1:]
	p := s.startCLI("", nestedRunArgs("--kill-after 1h", "--release-on-exit", job...)...)
	p.wantLine("ready")
	s.mustRunCLI("force-release", "a", "--reason", "test", "--yes")
	p.wantLine("term")
	p.wantExit(exitLost)
	s.wantFree("b")
	s.wantFree("c")
}

func TestNestedRunThatWaitsIsCancelled(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("c")
	p := s.startCLI("", nestedRunArgs("--kill-after 1h", "", "true")...)
	h.awaitWaiter()
	s.mustRunCLI("force-release", "a", "--reason", "test", "--yes")
	p.wantExit(exitLost)
	s.wantFree("b")
}

// SIGKILL does not depend on the inner guardian.
func TestOuterRunKillsANestedJob(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	p := s.startCLI("", nestedRunArgs("--kill-after 50ms", "--on-lost ignore", shellArgs(`trap '' TERM; echo $PPID; sleep 100; true`)[1:]...)...)
	guardian, err := strconv.Atoi(p.nextLine())
	if err != nil {
		t.Fatal(err)
	}
	unix.Kill(guardian, unix.SIGSTOP)
	s.mustRunCLI("force-release", "a", "--reason", "test", "--yes")
	p.wantExit(exitLost)
	wantEOF(t, p.stdout)
}
