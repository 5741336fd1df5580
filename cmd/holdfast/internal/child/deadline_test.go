package child

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// recordingJob records the signals that it gets, and exits only when the test closes gone.
type recordingJob struct {
	job
	startedAt time.Time
	gone      chan struct{}
	signals   []string
}

func (j *recordingJob) Gone() <-chan struct{} { return j.gone }

func (j *recordingJob) SignalAll(sig syscall.Signal) {
	name := map[syscall.Signal]string{syscall.SIGTERM: "TERM", syscall.SIGKILL: "KILL"}[sig]
	j.signals = append(j.signals, fmt.Sprint(name, " ", time.Since(j.startedAt)))
}

func TestWatchdog(t *testing.T) {
	// deadlineIn returns a deadline with the given numbers of seconds from now; 0 = never.
	deadlineIn := func(term, kill time.Duration) (d Deadline) {
		if term != 0 {
			d.Term = time.Now().Add(term * time.Second)
		}
		if kill != 0 {
			d.Kill = time.Now().Add(kill * time.Second)
		}
		return d
	}
	move := func(term, kill time.Duration) func(*watchdog) {
		return func(w *watchdog) { w.SetDeadline(deadlineIn(term, kill)) }
	}
	abandon := func(sig syscall.Signal) func(*watchdog) { return func(w *watchdog) { w.onParentDeath(sig) } }
	for name, c := range map[string]struct {
		term, kill time.Duration // in seconds; KillAfter is 5
		after10s   func(*watchdog)
		want       []string
	}{
		"no deadline":                      {},
		"KillAfter comes first":            {term: 20, kill: 29, want: []string{"TERM 20s", "KILL 25s"}},
		"the deadline comes first":         {term: 20, kill: 22, want: []string{"TERM 20s", "KILL 22s"}},
		"SIGKILL alone":                    {kill: 22, want: []string{"KILL 22s"}},
		"both have passed":                 {term: -2, kill: -1, want: []string{"TERM 0s", "KILL 0s"}},
		"moved in time":                    {term: 20, kill: 22, after10s: move(20, 22), want: []string{"TERM 30s", "KILL 32s"}},
		"moved after SIGTERM":              {term: 9, kill: 11, after10s: move(9, 11), want: []string{"TERM 9s", "KILL 14s"}},
		"moved after SIGKILL":              {term: 7, kill: 9, after10s: move(7, 9), want: []string{"TERM 7s", "KILL 9s"}},
		"abandoned":                        {term: 20, kill: 22, after10s: abandon(syscall.SIGTERM), want: []string{"TERM 10s", "KILL 15s"}},
		"abandoned close to the deadline":  {term: 11, kill: 12, after10s: abandon(syscall.SIGTERM), want: []string{"TERM 10s", "KILL 12s"}},
		"abandoned with SIGKILL":           {kill: 22, after10s: abandon(syscall.SIGKILL), want: []string{"KILL 10s"}},
		"abandoned without a death signal": {after10s: abandon(0)},
		"the job ends by itself":           {term: 20, kill: 22, after10s: func(w *watchdog) { close(w.job.(*recordingJob).gone) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &recordingJob{startedAt: time.Now(), gone: make(chan struct{})}
				w := newWatchdog(j, &Command{KillAfter: 5 * time.Second}, deadlineIn(c.term, c.kill))
				time.Sleep(10 * time.Second)
				if c.after10s != nil {
					c.after10s(w)
				}
				time.Sleep(time.Hour)
				synctest.Wait()
				if !slices.Equal(j.signals, c.want) || len(w.Overdue()) != len(c.want) {
					t.Errorf("the job got %q, of which %d were reported; want %q", j.signals, len(w.Overdue()), c.want)
				}
			})
		})
	}
}
