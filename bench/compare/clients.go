//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/client"
	"holdfast/internal/test/redislibs"
)

// clientBenchmark acquires and releases locks through a client library, with one key per caller.
// The CPU time in its sample is the client's.
type clientBenchmark func(addr string, callers int, d time.Duration) (sample, error)

// warmUpFactor is the length of a Node.js warm-up, as a multiple of the measured time. With one
// caller, its JIT compiler needs seconds to reach a steady rate.
const warmUpFactor = 2

// clientWorkloads returns the workloads that measure the client libraries.
func clientWorkloads(o options) []workload {
	node, programs := holdfastStarter(o.holdfastdPath, inMemory), filepath.Join(o.repoRoot, "bench/compare/programs")
	python := func(library string) clientBenchmark {
		return scriptBenchmark(o.runPython, o.duration/2, filepath.Join(programs, "locks.py"), library)
	}
	javaScript := func(library string) clientBenchmark {
		return scriptBenchmark(o.runNode, warmUpFactor*o.duration, filepath.Join(programs, "locks.mjs"), library)
	}
	withCallers := func(title string, callers int) workload {
		on := func(name string, s serverStarter, p clientBenchmark, reference *row) *row {
			return &row{name: name, start: s, clientBench: p, reference: reference, load: loadSpec{conns: callers, duration: o.duration}}
		}
		redisPy := on("redis-py", startRedis, python("redis"), nil)
		ioredis := on("ioredis", startRedis, javaScript("ioredis"), nil)
		return workload{title, []*row{
			redisPy,
			on("Python", node, python("holdfast"), redisPy),
			ioredis,
			on("JavaScript", node, javaScript("holdfast"), ioredis),
			on("Go", node, benchmarkGoClient, nil),
		}}
	}
	withFsync := func(title string, callers int) workload {
		load := loadSpec{conns: callers, duration: o.duration}
		redisPy := &row{name: "redis-py", start: startDurableRedis, clientBench: python("redis"), load: load}
		return workload{title, []*row{
			redisPy,
			{name: "Python", start: holdfastStarter(o.holdfastdPath), clientBench: python("holdfast"), reference: redisPy, load: load},
		}}
	}
	return []workload{
		withFsync("Clients with fsync, 1 caller", 1), withFsync("Clients with fsync, 50 callers", 50),
		withCallers("Clients in memory, 1 caller", 1), withCallers("Clients in memory, 50 callers", 50),
	}
}

// interpreter runs Python or Node.js with the pinned Redis libraries, and returns its output.
type interpreter func(args ...string) (string, error)

func (o options) runPython(args ...string) (string, error) {
	dir, err := redislibs.Python.Install(o.repoRoot)
	if err != nil {
		return "", fmt.Errorf("install redis-py: %w", err)
	}
	env := []string{"PYTHONPATH=" + filepath.Join(o.repoRoot, "clients/python"), "PYTHONDONTWRITEBYTECODE=1"}
	return o.runProgram(env, filepath.Join(dir, "venv/bin/python"), args)
}

func (o options) runNode(args ...string) (string, error) {
	dir, err := redislibs.Node.Install(o.repoRoot)
	if err != nil {
		return "", fmt.Errorf("install ioredis: %w", err)
	}
	return o.runProgram([]string{"NODE_PATH=" + filepath.Join(dir, "node_modules")}, "node", args)
}

func (o options) runProgram(env []string, name string, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), (warmUpFactor+1)*o.duration+ioTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}

// scriptBenchmark returns a benchmark that runs one of the scripts in programs/.
func scriptBenchmark(run interpreter, warmUp time.Duration, script, library string) clientBenchmark {
	return func(addr string, callers int, d time.Duration) (sample, error) {
		out, err := run(script, library, addr, strconv.Itoa(callers), fmt.Sprint(warmUp.Seconds()), fmt.Sprint(d.Seconds()))
		if err != nil {
			return sample{}, fmt.Errorf("%s: %w", script, err)
		}
		var locks, seconds, cpu float64
		if _, err := fmt.Sscan(out, &locks, &seconds, &cpu); err != nil {
			return sample{}, fmt.Errorf("%s printed %q: %w", script, out, err)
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

// runtimeVersions returns the versions of Python, Node.js and their Redis libraries. It ignores
// errors, because both programs have just run.
func runtimeVersions(o options) string {
	python, _ := o.runPython("-c", `import platform, redis; print(f"Python {platform.python_version()}, redis-py {redis.__version__}")`)
	node, _ := o.runNode("-p", `"Node.js " + process.version + ", ioredis " + require("ioredis/package.json").version`)
	return python + ", " + node
}
