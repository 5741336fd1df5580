//go:build linux && !maclogic

package child

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// runConfined runs a shell script in namespaces of its own, in which it may mount /proc. $0 is the
// test binary.
func runConfined(t *testing.T, script string, env ...string) string {
	t.Helper()
	harness.NeedRoot(t, "a mount of /proc")
	harness.Need(t, "unshare", "setpriv")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", script, os.Args[0])
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v, after\n%s", err, out)
	}
	return string(out)
}

// With hidepid, /proc hides a process that is not dumpable, such as one whose program is unreadable.
// The job has two of them in a row, and kills its run. The pipe closes when the whole job has ended.
func TestHiddenProcessesAreKilled(t *testing.T) {
	const script = `
		mount -t proc -o hidepid=ptraceable proc /proc
		install -m 111 /bin/sh "$HIDDEN"
		setpriv --bounding-set=-all --inh-caps=-all sh -c 'export RUN=$$; exec "$@"' sh "$0" ` + parentArg + ` '"$HIDDEN" -c "$OUTER" & wait' 2>/dev/null | cat`
	out := runConfined(t, script, "HIDDEN="+filepath.Join(t.TempDir(), "sh"), `OUTER="$HIDDEN" -c "$INNER" & wait`,
		`INNER=sleep 1000 & sh -c 'test -e /proc/$PPID || echo hidden'; kill -KILL $RUN; wait`)
	if !slices.Contains(strings.Fields(out), "hidden") {
		t.Errorf("the worker was not hidden: %q", out)
	}
}

// A wrapper of another user, such as sudo, is hidden and cannot be killed. Its worker can, and the pipe then closes.
func TestChildOfAHiddenWrapperIsSignalled(t *testing.T) {
	const script = `
		mount -t proc -o hidepid=ptraceable proc /proc
		setpriv --bounding-set=-all,+setuid --inh-caps=-all sh -c 'export RUN=$$; exec "$@"' sh "$0" ` + parentArg + ` "$WRAPPER" 2>/dev/null | cat`
	for _, signal := range []string{"KILL", "TERM"} {
		out := runConfined(t, script, "DEATH_SIGNAL="+signal,
			`WRAPPER=exec setpriv --reuid=1000 --inh-caps=+setuid --ambient-caps=+setuid sh -c 'setpriv --reuid=0 sh -c "$WORKER" & wait'`,
			`WORKER=test -e /proc/$PPID || echo hidden; sleep 0.02; kill -KILL $RUN; exec sleep 1000`)
		if !slices.Contains(strings.Fields(out), "hidden") {
			t.Errorf("the wrapper was not hidden: %q", out)
		}
	}
}

// The scan comes after the signal, when a cleanup handler may already have started processes.
func TestScanSparesLaterProcessesUnlessItKills(t *testing.T) {
	s := startScript(t, `echo $$ >&9; sleep 1000 & echo $! >&9; sleep 0.02; sleep 1000 & echo $! >&9; wait`)
	shell, earlier, later := s.readPID(), s.readPID(), s.readPID()
	signalledAt := statOf(later).Starttime
	if now := ticksSinceBoot(); now < signalledAt || now > signalledAt+uint64(testTimeout.Seconds()*100) {
		t.Errorf("a process that has just started did so at tick %d, but now is %d", signalledAt, now)
	}
	for signal, want := range map[syscall.Signal][]int{syscall.SIGTERM: {earlier}, syscall.SIGKILL: {earlier, later}} {
		p := &processTree{endSignal: signal, signalledAt: signalledAt, signalled: map[int]bool{shell: true}}
		if got := p.listerAfterScan(nil)(shell); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("%v goes to %v; want %v", signal, got, want)
		}
	}
	p := &processTree{endSignal: syscall.SIGTERM, signalledAt: signalledAt}
	if got := p.listerAfterScan(nil)(shell); len(got) != 2 {
		t.Errorf("of the children of a process that has not been signalled, only %v are", got)
	}
	const hidden = 1 << 30 // no such process, so /proc shows no start time
	if p.signalled = (map[int]bool{shell: true}); !p.mayBeCleanup(shell, hidden) {
		t.Error("a hidden process that a cleanup handler may have started is signalled")
	}
	if p.mayBeCleanup(os.Getpid(), hidden) {
		t.Error("a hidden orphan is spared")
	}
}

// Both ways to list children find the same ones. Only old or minimal kernels need the scan.
func TestChildListersAgree(t *testing.T) {
	s := startScript(t, `echo $$ >&9; for i in 1 2 3; do sleep 1000 & echo $! >&9; done; wait`)
	shell, want := s.readPID(), []int{s.readPID(), s.readPID(), s.readPID()}
	slices.Sort(want)
	for name, childrenOf := range map[string]childLister{"best": newChildLister(), "scan": scanAllProcesses()} {
		if got := slices.Sorted(slices.Values(childrenOf(shell))); !slices.Equal(got, want) {
			t.Errorf("%s: %v; want %v", name, got, want)
		}
	}
}

// BenchmarkFindJob finds a job of one process on a host with 2,000 others.
func BenchmarkFindJob(b *testing.B) {
	var job int
	for range 2001 {
		cmd := exec.Command("sleep", "1000")
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
		job = cmd.Process.Pid
	}
	for name, lister := range map[string]func() childLister{"walk": newChildLister, "scan": scanAllProcesses} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				readSubtrees(lister(), []int{job})
			}
		})
	}
}
