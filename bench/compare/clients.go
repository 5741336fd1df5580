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

// clientBenchmark acquires and releases locks through a client library, with one key per caller.
// The CPU time in its sample is the client's.
type clientBenchmark func(addr string, callers int, d time.Duration) (sample, error)

// clientWorkloads returns the workloads that measure the client libraries.
func clientWorkloads(o options) []workload {
	node, programs := holdfastStarter(o.holdfastdPath), filepath.Join(o.repoRoot, "bench/compare/programs")
	python := func(library string) clientBenchmark {
		env := []string{"PYTHONPATH=" + filepath.Join(o.repoRoot, "clients/python")}
		return scriptBenchmark(env, o.pythonPath, "-B", filepath.Join(programs, "locks.py"), library)
	}
	withCallers := func(title string, callers int) workload {
		on := func(name string, s serverStarter, p clientBenchmark) *row {
			return &row{name: name, start: s, clientBench: p, load: loadSpec{conns: callers, duration: o.duration}}
		}
		return workload{title, []*row{
			on("redis-py", startRedis, python("redis")),
			on("Python", node, python("holdfast")),
			on("JavaScript", node, scriptBenchmark(nil, "node", filepath.Join(programs, "locks.mjs"))),
			on("Go", node, benchmarkGoClient),
		}}
	}
	return []workload{withCallers("Clients, 1 caller", 1), withCallers("Clients, 50 callers", 50)}
}

// scriptBenchmark returns a benchmark that runs one of the scripts in programs/.
func scriptBenchmark(env []string, name string, args ...string) clientBenchmark {
	return func(addr string, callers int, d time.Duration) (sample, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*d+ioTimeout)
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
	return sample{opsPerSecond: locks / seconds, cpuMicros: cpuSeconds * 1e6 / locks}
}

// benchmarkGoClient measures the Go client in this process, which is otherwise idle meanwhile.
func benchmarkGoClient(addr string, callers int, d time.Duration) (sample, error) {
	c, err := client.New([]string{addr})
	if err != nil {
		return sample{}, err
	}
	defer c.Close()
	if _, err := cycleLocks(c, callers, d/2); err != nil { // connects and warms up
		return sample{}, err
	}
	begin, cpu := time.Now(), cpuTime()
	locks, err := cycleLocks(c, callers, d)
	return clientSample(float64(locks), time.Since(begin).Seconds(), (cpuTime() - cpu).Seconds()), err
}

func cycleLocks(c *client.Client, callers int, d time.Duration) (int64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d+ioTimeout)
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
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// runtimeVersions returns the versions of Python, redis-py and Node.js.
func runtimeVersions(python string) string {
	const script = `import platform, redis; print(f"Python {platform.python_version()}, redis-py {redis.__version__}")`
	py, _ := exec.Command(python, "-c", script).Output() // errors are ignored: both programs have just run
	node, _ := exec.Command("node", "--version").Output()
	return strings.TrimSpace(string(py)) + ", Node.js " + strings.TrimSpace(string(node))
}
