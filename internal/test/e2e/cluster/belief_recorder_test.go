//go:build linux

package cluster

import (
	"bufio"
	"bytes"
	"context"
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

	"holdfast/internal/test/belief"
)

// holdRecorder runs programs that print "KEY TOKEN SECONDS SHARED SLOTS SLOT" while they hold a lock,
// and records their holds. SLOT is -1 if there is none. All holders of one key use the same clock.
type holdRecorder struct {
	t       *testing.T
	ctx     context.Context
	env     []string // of the programs
	workers sync.WaitGroup

	mu    sync.Mutex
	holds map[holdID]belief.Hold
}

// holdID tells holds apart. It has more than the token, so that a token that is granted twice shows.
type holdID struct {
	holder, key string
	token       uint64
}

func newHoldRecorder(t *testing.T, authToken string) *holdRecorder {
	w := &holdRecorder{t: t, ctx: t.Context(), holds: map[holdID]belief.Hold{}}
	w.env = append(os.Environ(), "PYTHONPATH=../../../../clients/python", "HOLDFAST_AUTH_TOKEN="+authToken)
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
			cmd.Env, cmd.Stderr = r.env, &stderr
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
			if err != nil {
				time.Sleep(100 * time.Millisecond) // a refused program must not spin
			}
		}
	})
}

func (r *holdRecorder) recordLine(name, line string) {
	var seen belief.Hold
	var seconds float64
	var slot int
	if _, err := fmt.Sscan(line, &seen.Key, &seen.Token, &seconds, &seen.Shared, &seen.Slots, &slot); err != nil {
		r.t.Errorf("%s printed %q: %v", name, line, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if seen.Holder, seen.To = name, time.Unix(0, int64(seconds*1e9)); slot >= 0 {
		seen.Numbers = []int{slot}
	}
	if strings.HasPrefix(seen.Key, "probe-") {
		seen.Holder += " " + seen.Key
	}
	id := holdID{seen.Holder, seen.Key, seen.Token}
	if seen.From = r.holds[id].From; seen.From.IsZero() {
		seen.From = seen.To
	}
	r.holds[id] = seen
}

func (r *holdRecorder) snapshot() []belief.Hold {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.holds))
}

// checkNoOverlap fails the test if a key has had more holders than it allows.
func (r *holdRecorder) checkNoOverlap() {
	r.t.Helper()
	if err := belief.Overlap(r.snapshot()); err != nil {
		r.t.Fatal("two holders: ", err)
	}
}

// grants returns the number of holds by program. A probe counts apart, as "PROGRAM KEY".
func (r *holdRecorder) grants() map[string]int {
	count := map[string]int{}
	for _, h := range r.snapshot() {
		count[h.Holder]++
	}
	return count
}
