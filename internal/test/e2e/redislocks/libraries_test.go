package redislocks

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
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

// python is Debian's, which has the packages of tools/setup.sh.
const python = "/usr/bin/python3"

// programs has the command for each library that is not written in Go. Its further arguments are the
// server's URL and the name of a check.
var programs = map[string][]string{
	"redis-py":         {python, "testdata/locks.py", "redis-py"},
	"django-redis":     {python, "testdata/locks.py", "django-redis"},
	"laravel-phpredis": {"php", "testdata/laravel.php", "phpredis"},
	"laravel-predis":   {"php", "testdata/laravel.php", "predis"},
	"node-redis":       {"node", "testdata/shared.cjs"},
}

func runProgram(t *testing.T, library, addr string, check ...string) {
	t.Helper()
	command := slices.Concat(programs[library], []string{redisURL(addr)}, check)
	harness.Need(t, command[0])
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(cmd.Environ(), "NODE_PATH=/usr/share/nodejs") // for a Node.js that is not Debian's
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
