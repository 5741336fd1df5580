//go:build linux

// Command scenarios measures Raft mode beside etcd, holdfast redis-proxy beside Redis, crowds of
// connections and a node's memory, and prints Markdown tables. The flag -parts chooses among them.
// docs/internals/performance.md describes the methods, and the make targets that run them.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var (
	holdfastPath   = flag.String("holdfastd", "../bin/holdfastd", "the Holdfast server")
	baselinePath   = flag.String("baseline", "", "another build of the server, for the part baseline")
	cliPath        = flag.String("holdfast", "../bin/holdfast", "the Holdfast CLI, for the part redis-proxy")
	etcdPath       = flag.String("etcd", "../bin/bench-etcd", "the etcd server, built from bench/etcd")
	dataRoot       = flag.String("dir", "../bin", "where both keep their data: a directory on a real disk")
	benchmarkNames = flag.String("parts", "throughput,gaps,recovery,followers", "any of throughput, gaps, recovery, followers, memory, endurance, redis-proxy, crowds and baseline")
	rounds         = flag.Int("rounds", 5, "measurements per median")
	roundTime      = flag.Duration("round", 2*time.Second, "length of one throughput measurement")
	heldKeys       = flag.Int("keys", 1_000_000, "keys held during recovery, memory and endurance")
	crowdSize      = flag.Int("crowd", 10_000, "connections of the larger crowd; the smaller has a tenth, and the checkpoint ten times as many waiters")
	enduranceTime  = flag.Duration("endurance", 10*time.Minute, "length of the load with one follower down")
)

var benchmarksByName = map[string]func(context.Context) error{
	"throughput": measureThroughput, "gaps": measureFailoverGaps, "recovery": measureRecovery, "followers": measureFollowers, "endurance": measureEndurance,
	"memory": measureMemory, "redis-proxy": measureRedisProxy, "crowds": measureCrowds, "baseline": measureAgainstBaseline,
}

func main() {
	log.SetFlags(0)
	beOrdinaryClientIfRequested()
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	names := strings.Split(*benchmarkNames, ",")
	for _, name := range names {
		if benchmarksByName[name] == nil {
			return fmt.Errorf("-parts: unknown part %q", name)
		}
	}
	if *rounds < 1 || *roundTime <= 0 || *enduranceTime <= 0 {
		return fmt.Errorf("-rounds, -round and -endurance must be positive")
	}
	if *crowdSize < 10 {
		return fmt.Errorf("-crowd must be at least 10")
	}
	if err := describeMachine(names); err != nil {
		return err
	}
	for _, name := range names {
		if err := benchmarksByName[name](ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func describeMachine(parts []string) error {
	other, remedy := *etcdPath, "run make bench-raft, or set -etcd"
	if slices.Equal(parts, []string{"redis-proxy"}) {
		other, remedy = "redis-server", "run make setup"
	}
	version, err := exec.Command(other, "--version").Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, remedy)
	}
	sync, err := measureFsync()
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	load, err := os.ReadFile("/proc/loadavg")
	fmt.Printf("%d CPUs, load average %s at the start, median fdatasync %.2f ms, %s, %s\n", runtime.NumCPU(),
		strings.Split(string(load), " ")[0], milliseconds(sync), runtime.Version(), strings.Split(string(version), "\n")[0])
	return err
}

// measureFsync returns the median time to make a small append durable.
func measureFsync() (time.Duration, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(*dataRoot, &disk); err != nil || disk.Type == unix.TMPFS_MAGIC {
		return 0, cmp.Or(err, fmt.Errorf("%s is in memory, where fsync costs nothing", *dataRoot))
	}
	f, err := os.CreateTemp(*dataRoot, "bench-sync-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	var times []time.Duration
	for range 200 {
		began := time.Now()
		_, err := f.Write(make([]byte, 256))
		if err = cmp.Or(err, unix.Fdatasync(int(f.Fd()))); err != nil {
			return 0, err
		}
		times = append(times, time.Since(began))
	}
	return median(times), nil
}

func printHeader(columns ...string) {
	fmt.Printf("\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

func median[T cmp.Ordered](values []T) T { return slices.Sorted(slices.Values(values))[len(values)/2] }

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
