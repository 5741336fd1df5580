package redislocks

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"holdfast/client/holdfasttest"
	"holdfast/client/holdfasttest/rafttest"
	"holdfast/internal/test/harness"
)

// program runs checks with a library that is not written in Go.
type program struct {
	// command's further arguments are the server's URL and the name of a check.
	command func(*testing.T) []string
	// failing is the number of commands that the check "errors" sends for each operation.
	failing map[string]int
	// multi is whether the program has the check "multi". One program for each client is enough.
	multi bool
}

var (
	eachOnce = map[string]int{"acquire": 1, "extend": 1, "release": 1}
	// These libraries extend and release only a lock that they have acquired.
	acquireOnce = map[string]int{"acquire": 1}
	// Laravel cannot extend, but can force a release.
	laravelOnce = map[string]int{"acquire": 1, "release": 1, "force": 1}
)

var programs = map[string]program{
	"redis-py":         {inPython("locks.py", "redis-py"), eachOnce, true},
	"django-redis":     {inPython("locks.py", "django-redis"), eachOnce, true},
	"laravel-phpredis": {inPHP("phpredis"), laravelOnce, true},
	"laravel-predis":   {inPHP("predis"), laravelOnce, true},
	"node-redis":       {withNodeRedis, eachOnce, true},
	"redis-semaphore":  {withIoredis("redis-semaphore"), eachOnce, true},
	// node-redlock tries 11 times after any error. Version 4 follows each failed acquire or extension
	// with a release, and version 5 the last acquire.
	"redlock4":                   {withIoredis("redlock4"), map[string]int{"acquire": 22, "extend": 22, "release": 1}, false},
	"redlock5":                   {withIoredis("redlock5"), map[string]int{"acquire": 12, "extend": 11, "release": 11}, false},
	"jedis":                      {inJava("jedis"), eachOnce, true},
	"lettuce":                    {inJava("lettuce"), eachOnce, true},
	"shedlock-jedis":             {inJava("shedlock-jedis"), acquireOnce, false},
	"shedlock-lettuce":           {inJava("shedlock-lettuce"), acquireOnce, false},
	"spring-integration-jedis":   {inJava("spring-integration-jedis"), acquireOnce, false},
	"spring-integration-lettuce": {inJava("spring-integration-lettuce"), acquireOnce, false},
}

func inPython(file string, args ...string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		return append([]string{filepath.Join(pythonLibraries(t), "venv/bin/python"), "testdata/" + file}, args...)
	}
}

func inPHP(client string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		harness.Need(t, "php")
		return []string{"php", "testdata/laravel.php", client}
	}
}

func withNodeRedis(t *testing.T) []string {
	return []string{"env", "NODE_PATH=" + filepath.Join(nodeLibraries(t), "node_modules"), "node", "testdata/shared.cjs"}
}

func withIoredis(library string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		return []string{"env", "NODE_PATH=" + filepath.Join(nodeLibraries(t), "node_modules"), "node", "testdata/ioredis.cjs", library}
	}
}

// inJava's flags save CPU time in a JVM that runs for seconds.
func inJava(library string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		dir := jvmLibraries(t)
		return []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", dir + "/classes:" + dir + "/lib/*", "Locks", library}
	}
}

func runProgram(t *testing.T, library, addr string, check ...string) {
	t.Helper()
	command := slices.Concat(programs[library].command(t), []string{redisURL(addr)}, check)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "passed\n") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The same programs pass against both servers.
func TestLibraries(t *testing.T) {
	t.Parallel()
	for server, addr := range map[string]string{"redis": startRedis(t), "proxy": startProxy(t, rafttest.NewCluster(t, 3))} {
		for library := range programs {
			t.Run(server+"/"+library, func(t *testing.T) {
				t.Parallel()
				runProgram(t, library, addr, "locks")
			})
		}
		t.Run(server+"/redsync", func(t *testing.T) {
			t.Parallel()
			testRedsync(t, redsync.New(goredis.NewPool(connect(t, addr))))
		})
		t.Run(server+"/rueidislock", func(t *testing.T) {
			t.Parallel()
			testRueidislock(t, addr)
		})
	}
}

func testRedsync(t *testing.T, locks *redsync.Redsync) {
	want := func(what string, want bool) func(bool, error) {
		return func(got bool, err error) {
			t.Helper()
			if got != want || want && err != nil {
				t.Errorf("%s: %v, %v", what, got, err)
			}
		}
	}
	expiry := redsync.WithExpiry(time.Minute)
	first, second := locks.NewMutex("redsync", expiry), locks.NewMutex("redsync", expiry, redsync.WithSetNXOnExtend())
	want("Lock", true)(true, first.Lock())
	var taken *redsync.ErrTaken
	if err := second.TryLock(); !errors.As(err, &taken) {
		t.Errorf("TryLock of a held lock: %v", err)
	}
	want("Extend", true)(first.Extend())
	want("Extend by another", false)(second.Extend())
	want("Unlock by another", false)(second.Unlock())
	want("Unlock", true)(first.Unlock())
	want("Unlock again", false)(first.Unlock())
	want("Extend that acquires", true)(second.Extend())
	want("Unlock after that", true)(second.Unlock())

	var inside atomic.Int32
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for range 10 {
				m := locks.NewMutex("redsync", expiry, redsync.WithTries(10_000), redsync.WithRetryDelay(time.Millisecond))
				want("contended Lock", true)(true, m.Lock())
				want("alone", true)(inside.Add(1) == 1, nil)
				want("contended Extend", true)(m.Extend())
				inside.Add(-1)
				want("contended Unlock", true)(m.Unlock())
			}
		})
	}
	workers.Wait()
}

// newLocker sets DisableCache, because the proxy has no CLIENT TRACKING.
func newLocker(t *testing.T, addr string, option rueidislock.LockerOption) rueidislock.Locker {
	t.Helper()
	option.ClientOption = rueidis.ClientOption{InitAddress: []string{addr}, Password: password, DisableCache: true}
	// This is the time limit of an acquire, and the pause before the next. Its default is 20 ms.
	option.TryNextAfter = cmp.Or(option.TryNextAfter, time.Minute)
	locker, err := rueidislock.NewLocker(option)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(locker.Close)
	return locker
}

func testRueidislock(t *testing.T, addr string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const validity = 4 * time.Second
	first := newLocker(t, addr, rueidislock.LockerOption{KeyValidity: validity, ExtendInterval: validity / 20})
	second := newLocker(t, addr, rueidislock.LockerOption{KeyValidity: time.Minute})

	held, release, err := first.TryWithContext(ctx, "job")
	if err != nil {
		t.Fatal(err)
	}
	acquired := time.Now()
	harness.Poll(t, "the first validity to end", func() bool {
		ended := time.Since(acquired) > validity
		if _, _, err := second.TryWithContext(ctx, "job"); !errors.Is(err, rueidislock.ErrNotLocked) {
			t.Fatalf("TryWithContext of a lock held for %v: %v", time.Since(acquired), err)
		}
		return ended
	})
	if held.Err() != nil {
		t.Error("the holder lost its lock")
	}
	release()
	if _, release, err = second.TryWithContext(ctx, "job"); err != nil {
		t.Fatalf("TryWithContext after the release: %v", err)
	}
	release()

	var inside atomic.Int32
	var workers sync.WaitGroup
	for range 4 {
		locker := newLocker(t, addr, rueidislock.LockerOption{KeyValidity: 10 * time.Second, TryNextAfter: 250 * time.Millisecond})
		workers.Go(func() {
			for range 5 {
				_, release, err := locker.WithContext(ctx, "counter")
				if err != nil {
					t.Errorf("contended WithContext: %v", err)
					return
				}
				if inside.Add(1) != 1 {
					t.Error("the lock has two holders")
				}
				if _, _, err := second.TryWithContext(ctx, "counter"); !errors.Is(err, rueidislock.ErrNotLocked) {
					t.Errorf("TryWithContext of a contended lock: %v", err)
				}
				inside.Add(-1)
				release()
			}
		})
	}
	workers.Wait()
}

// Two features of rueidislock need more than locks, and fail with an error.
func TestRueidislockLimits(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	addr := startProxy(t, holdfasttest.New(t))
	caching := rueidis.ClientOption{InitAddress: []string{addr}, Password: password}
	if _, err := rueidislock.NewLocker(rueidislock.LockerOption{ClientOption: caching}); !errors.Is(err, rueidis.ErrNoCache) {
		t.Errorf("NewLocker without DisableCache: %v", err)
	}

	option := rueidislock.LockerOption{KeyValidity: time.Minute, KeyMajority: 1}
	_, release, err := newLocker(t, addr, option).TryWithContext(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	other := newLocker(t, addr, option)
	_, _, err = other.ForceWithContext(t.Context(), "job")
	wantCode(t, "ForceWithContext of a held lock", err, "REFUSED")
	if _, _, err := other.TryWithContext(t.Context(), "job"); !errors.Is(err, rueidislock.ErrNotLocked) {
		t.Errorf("TryWithContext after that: %v", err)
	}
}
