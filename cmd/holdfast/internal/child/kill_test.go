//go:build linux && !maclogic

package child

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// largeJobArg makes the test binary a process with many threads, the last of which starts a worker.
// Both ignore SIGTERM. The worker writes both PIDs to stdout.
const largeJobArg = "run-as-large-job"

// runLargeJob never returns if this process was started with largeJobArg.
func runLargeJob() {
	if len(os.Args) != 2 || os.Args[1] != largeJobArg {
		return
	}
	signal.Ignore(unix.SIGTERM)
	var started sync.WaitGroup
	for range 2 * manyThreads {
		started.Add(1)
		go func() {
			runtime.LockOSThread()
			started.Done()
			time.Sleep(time.Hour)
		}()
	}
	started.Wait()
	worker := exec.Command("sh", "-c", "echo $PPID; echo $$; while :; do sleep 0.01; done")
	worker.Stdout = os.Stdout
	worker.Run()
	syscall.Exit(0)
}

// A snapshot holds the tree's mutex, for a time that grows with the job and the host. This one lasts
// until the job has ended, which closes the pipe.
func TestSIGKILLDoesNotWaitForASnapshot(t *testing.T) {
	for name, script := range map[string]string{
		"worker of a large process": `exec "$0" ` + largeJobArg,
		"orphans":                   `trap '' TERM; (sleep 1000 & echo $!); (setsid sh -c 'sleep 1000 & echo $!; wait' &); exec sleep 1000`,
	} {
		t.Run(name, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			r.SetReadDeadline(time.Now().Add(testTimeout))
			script := fmt.Sprintf("exec >/proc/%d/fd/%d; %s", os.Getpid(), w.Fd(), script)
			c := &Command{Path: "/bin/sh", Args: []string{"sh", "-c", script, os.Args[0]}, Env: os.Environ(), KillAfter: time.Millisecond}
			p, err := startTree(c, Deadline{})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := fmt.Fscan(r, new(int), new(int)); err != nil {
				t.Error(err)
			}
			w.Close()

			p.mu.Lock()
			go newWatchdog(p, c, Deadline{Term: time.Now()})
			if _, err := r.Read(make([]byte, 1)); os.IsTimeout(err) {
				t.Error("the job outlives its deadline")
			}
			p.mu.Unlock()
			<-p.Gone()
		})
	}
}

func TestWorkerOfALargeProcessIsFound(t *testing.T) {
	s := startScript(t, fmt.Sprintf("exec %q %s >&9", os.Args[0], largeJobArg))
	large := s.readPID()
	worker := s.readPID()
	if got := processesWithParent(large); len(got) != 1 || got[0] != worker {
		t.Errorf("children %v, want %d", got, worker)
	}
}

func TestKnownProcessesAreKilledWithoutASearch(t *testing.T) {
	s := startScript(t, `echo $$ >&9; exec sleep 1000`)
	var known knownProcesses
	known.remembering(func(int) []int { return []int{s.readPID()} })(0)
	known.killAll()
	if status := s.awaitStatus(); status.Signal != unix.SIGKILL {
		t.Errorf("the process ended with %+v", status)
	}
}

func TestSIGTERMRemembersProcessesForSIGKILL(t *testing.T) {
	s, job := startTracked(t, bestTracking(), `trap '' TERM; sh -c 'sleep 100 & echo ready >&9; wait' & exec sleep 100`)
	s.wantLine("ready")
	job.signalAll(unix.SIGTERM, false)
	job.(*processTree).known.killAll()
	s.wantGone()
}

// The third process moves here when its parent is killed.
func TestKillSearchFindsDescendantsAndAdoptedOrphans(t *testing.T) {
	s := startScript(t, `for i in 1 2 3; do sleep 100 & echo $! >&9; done; wait`)
	child, grandchild := s.readPID(), s.readPID()
	adopted := s.readPID()
	children := map[int][]int{os.Getpid(): {child}, child: {grandchild}}
	killDescendants(func(pid int) []int {
		if pid == grandchild {
			children[os.Getpid()] = []int{child, adopted}
		}
		return children[pid]
	}, map[int]bool{})
	s.wantGone()
}

func TestKnownProcessesLeaveDescriptorsForTheSearch(t *testing.T) {
	s := startScript(t, `for i in 1 2 3; do sleep 100 & echo $! >&9; done; wait`)
	var known knownProcesses
	defer known.killAll()
	first := s.readPID()
	for _, pid := range []int{first, first, s.readPID(), s.readPID()} {
		known.add(pid, 2)
	}
	if len(known.pidfds) != 2 || len(known.pids) != 2 {
		t.Errorf("%d descriptors for %d processes; want two of each", len(known.pidfds), len(known.pids))
	}
}
