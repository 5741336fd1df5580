//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/client"
)

// program takes and releases locks through a client library, with a key for each caller.
// The CPU time in its sample is the client's.
type program func(addr string, callers int, d time.Duration) (sample, error)

// clientPlan measures the client libraries as a program sees them.
func clientPlan(o options) []group {
	node, programs := holdfast(o.holdfastd, 1), filepath.Join(o.root, "bench/compare/programs")
	python := func(library string) program {
		env := []string{"PYTHONPATH=" + filepath.Join(o.root, "clients/python")}
		return external(env, o.python, "-B", filepath.Join(programs, "locks.py"), library)
	}
	workload := func(title string, callers int) group {
		on := func(name string, s starter, p program) *row {
			return &row{name: name, start: s, program: p, load: load{conns: callers, duration: o.duration}}
		}
		return group{title, []*row{
			on("redis-py", redis, python("redis")),
			on("Python", node, python("holdfast")),
			on("JavaScript", node, external(nil, "node", filepath.Join(programs, "locks.mjs"))),
			on("Go", node, goClient),
		}}
	}
	return []group{workload("Clients, 1 caller", 1), workload("Clients, 50 callers", 50)}
}

// external runs one of the files in programs/.
func external(env []string, name string, args ...string) program {
	return func(addr string, callers int, d time.Duration) (sample, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*d+patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, name, slices.Concat(args, []string{addr, strconv.Itoa(callers), fmt.Sprint(d.Seconds())})...)
		cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return sample{}, fmt.Errorf("%s: %w", name, err)
		}
		var locks, seconds, cpu float64
		if _, err := fmt.Sscan(string(out), &locks, &seconds, &cpu); err != nil {
			return sample{}, fmt.Errorf("%s printed %q: %w", name, strings.TrimSpace(string(out)), err)
		}
		return clientSample(locks, seconds, cpu), nil
	}
}

func clientSample(locks, seconds, cpuSeconds float64) sample {
	return sample{rate: locks / seconds, cpu: cpuSeconds * 1e6 / locks}
}

// goClient runs in this process, which does nothing else meanwhile.
func goClient(addr string, callers int, d time.Duration) (sample, error) {
	c, err := client.New([]string{addr})
	if err != nil {
		return sample{}, err
	}
	defer c.Close()
	if _, err := takeLocks(c, callers, d/2); err != nil { // connects and warms up
		return sample{}, err
	}
	begin, cpu := time.Now(), cpuTime()
	locks, err := takeLocks(c, callers, d)
	return clientSample(float64(locks), time.Since(begin).Seconds(), (cpuTime() - cpu).Seconds()), err
}

func takeLocks(c *client.Client, callers int, d time.Duration) (int64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d+patience)
	defer cancel()
	var locks atomic.Int64
	var all sync.WaitGroup
	errs, end := make([]error, callers), time.Now().Add(d)
	for i := range callers {
		all.Go(func() {
			key := fmt.Sprint("bench/", i)
			for more := true; more; more = errs[i] == nil && time.Now().Before(end) {
				var lock *client.Lock
				if lock, errs[i] = c.Acquire(ctx, key, client.WithLease(30*time.Second)); errs[i] == nil {
					errs[i] = lock.Release(ctx)
					locks.Add(1)
				}
			}
		})
	}
	all.Wait()
	return locks.Load(), cmp.Or(errs...)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// runtimes names the versions of Python, redis-py and Node.js.
func runtimes(python string) string {
	const script = `import platform, redis; print(f"Python {platform.python_version()}, redis-py {redis.__version__}")`
	py, _ := exec.Command(python, "-c", script).Output() // both have just run
	node, _ := exec.Command("node", "--version").Output()
	return strings.TrimSpace(string(py)) + ", Node.js " + strings.TrimSpace(string(node))
}
