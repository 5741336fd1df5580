//go:build linux

package cluster

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/belief"
	"holdfast/internal/harness"
)

var relayDuration = flag.Duration("relay-for", 12*time.Second, "how long TestOneHolderThroughRelays injects faults")

// sigtermIgnoringJob is a shell script that ignores SIGTERM and prints the same lines as the holders in
// testdata, for at least 1.5 s.
const sigtermIgnoringJob = `trap '' TERM
for i in $(seq "$0"); do read -r now _ </proc/uptime; echo "$HOLDFAST_KEY $HOLDFAST_FENCING_TOKEN $now"; sleep 0.05; done`

// No two clients believe that they hold a key at the same time. This is the check of
// internal/belief, in real time, for the Python and JavaScript clients and holdfast run.
func TestOneHolderThroughRelays(t *testing.T) {
	t.Parallel()
	harness.Need(t, "python3", "node")
	unreachable := "HOLDFAST_ADVERTISE_NATIVE=" + harness.ReserveHost(t) + ":17619" // so that run cannot bypass its relay
	s, _ := startRaft(t, 3, "HOLDFAST_SUSPICION=1s", "HOLDFAST_REATTACH_GRACE=2s", unreachable)
	w := newHoldRecorder(t)
	var relays []*relay
	for i := range 6 {
		r := newRelay(s)
		relays = append(relays, r)
		args := append([]string{fmt.Sprint(s.rand.Int32())}, r.addrs...)
		switch i % 3 {
		case 0:
			w.start("Python", nil, append([]string{"python3", "testdata/holder.py"}, args...)...)
		case 1:
			w.start("JavaScript", nil, append([]string{"node", "testdata/holder.mjs"}, args...)...)
		case 2:
			w.start("run", []int{0, 75, 76, 125}, harness.Holdfast.Path(), "run", "job", "--lease", "3s", "--wait", "4s",
				"--addr", strings.Join(r.addrs, ","), "--", "sh", "-c", sigtermIgnoringJob, fmt.Sprint(30+30*(i/3)))
		}
	}
	harness.Poll(t, "every kind of program to hold a lock", func() bool { return len(w.checkNoOverlap()) == 3 })

	for end, round := time.Now().Add(*relayDuration), 1; time.Now().Before(end); round++ {
		relays[s.rand.IntN(len(relays))].injectFault(s)
		if round%16 == 0 {
			s.awaitLeader(s.nodes...).kill()
			s.startStoppedNodes()
		}
		time.Sleep(randomDuration(s.rand, time.Second))
		w.checkNoOverlap()
	}

	t.Log("every node loses its log while leases are running")
	s.killAll()
	for _, n := range s.nodes {
		n.removeData("raft")
		n.start()
	}
	time.Sleep(3 * time.Second)
	t.Log("grants that were reported as held:", w.checkNoOverlap())
}

// holdRecorder runs programs that print "KEY TOKEN SECONDS" while they hold a lock, and records
// their holds. All holders of one key use the same clock.
type holdRecorder struct {
	t       *testing.T
	ctx     context.Context
	workers sync.WaitGroup

	mu    sync.Mutex
	holds map[uint64]belief.Hold // by token
}

func newHoldRecorder(t *testing.T) *holdRecorder {
	w := &holdRecorder{t: t, ctx: t.Context(), holds: map[uint64]belief.Hold{}}
	t.Cleanup(w.workers.Wait)
	return w
}

// start runs a program until the test ends, and restarts it whenever it exits with an expected
// code.
func (r *holdRecorder) start(name string, expected []int, argv ...string) {
	r.workers.Go(func() {
		for r.ctx.Err() == nil {
			var stderr bytes.Buffer
			cmd := exec.CommandContext(r.ctx, argv[0], argv[1:]...)
			cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH=../../../clients/python"), &stderr
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
			stdout, err := cmd.StdoutPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err == nil {
				for lines := bufio.NewScanner(stdout); lines.Scan(); {
					r.recordLine(name, lines.Text())
				}
				err = cmd.Wait()
			}
			if r.ctx.Err() == nil && !slices.Contains(expected, cmd.ProcessState.ExitCode()) {
				r.t.Errorf("%s: %v\n%s", name, err, &stderr)
				return
			}
		}
	})
}

func (r *holdRecorder) recordLine(name, line string) {
	var seen belief.Hold
	var seconds float64
	if _, err := fmt.Sscan(line, &seen.Key, &seen.Token, &seconds); err != nil {
		r.t.Errorf("%s printed %q: %v", name, line, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	seen.Holder, seen.To = name, time.Unix(0, int64(seconds*1e9))
	if seen.From = r.holds[seen.Token].From; seen.From.IsZero() {
		seen.From = seen.To
	}
	r.holds[seen.Token] = seen
}

// checkNoOverlap fails the test if two holds overlap. It returns the number of holds by kind of
// program.
func (r *holdRecorder) checkNoOverlap() map[string]int {
	r.t.Helper()
	r.mu.Lock()
	holds := slices.Collect(maps.Values(r.holds))
	r.mu.Unlock()
	if err := belief.Overlap(holds); err != nil {
		r.t.Fatal("two holders: ", err)
	}
	count := map[string]int{}
	for _, h := range holds {
		count[h.Holder]++
	}
	return count
}
