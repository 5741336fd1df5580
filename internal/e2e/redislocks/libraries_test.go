package redislocks

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"

	"holdfast/client/holdfasttest/rafttest"
	"holdfast/internal/harness"
)

// python is Debian's, which has the packages of tools/setup.sh.
const python = "/usr/bin/python3"

// The same programs pass against both servers.
func TestLibraries(t *testing.T) {
	t.Parallel()
	harness.Need(t, python, "php")
	for server, addr := range map[string]string{"redis": startRedis(t), "proxy": startProxy(t, rafttest.NewCluster(t, 3))} {
		for library, command := range map[string][]string{
			"redis-py":         {python, "testdata/locks.py", redisURL(addr), "redis-py"},
			"django-redis":     {python, "testdata/locks.py", redisURL(addr), "django-redis"},
			"laravel-phpredis": {"php", "testdata/laravel.php", redisURL(addr), "phpredis"},
			"laravel-predis":   {"php", "testdata/laravel.php", redisURL(addr), "predis"},
		} {
			t.Run(server+"/"+library, func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "passed\n") {
					t.Errorf("%v\n%s", err, out)
				}
			})
		}
		t.Run(server+"/redsync", func(t *testing.T) {
			t.Parallel()
			testRedsync(t, redsync.New(goredis.NewPool(connect(t, addr))))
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
