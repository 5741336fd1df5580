package redislocks

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"holdfast/client/holdfasttest"
	"holdfast/internal/test/harness"
)

func readCommand(in *bufio.Reader) ([]string, error) {
	var n int
	if _, err := fmt.Fscanf(in, "*%d\n", &n); err != nil {
		return nil, err
	}
	args := make([]string, n)
	for i := range args {
		if _, err := fmt.Fscanf(in, "$%d\n", &n); err != nil {
			return nil, err
		}
		arg := make([]byte, n+len("\r\n"))
		if _, err := io.ReadFull(in, arg); err != nil {
			return nil, err
		}
		args[i] = string(arg[:n])
	}
	return args, nil
}

func writeCommand(out io.Writer, args []string) {
	command := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(arg), arg)
	}
	out.Write(command)
}

// startFailing relays to the proxy, but a command on a key that ends with "failing-NAME" gets an error
// with the given code, without the seconds that a real outage takes. Once the client has finished,
// stop returns the number of such commands for each NAME.
func startFailing(t *testing.T, proxy, code string) (addr string, stop func() map[string]int) {
	var mu sync.Mutex
	counts := map[string]int{}
	addr, cut := startFilter(t, proxy, func(server io.Writer, client io.Reader) {
		for in := bufio.NewReader(client); ; {
			args, err := readCommand(in)
			if err != nil {
				return
			}
			for _, arg := range args {
				if _, name, ok := strings.Cut(arg, "failing-"); ok {
					mu.Lock()
					counts[name]++
					mu.Unlock()
					// The proxy sends the error, so that it keeps its place among the replies.
					args = []string{"EVAL", "return redis.error_reply(ARGV[1])", "0", code + " holdfast: injected failure"}
					break
				}
			}
			writeCommand(server, args)
		}
	})
	return addr, func() map[string]int {
		cut()
		return counts
	}
}

func wantCode(t *testing.T, what string, err error, code string) {
	t.Helper()
	_, taken := errors.AsType[*redsync.ErrTaken](err)
	if err == nil || !strings.Contains(err.Error(), code+" ") || taken || errors.Is(err, rueidislock.ErrNotLocked) {
		t.Errorf("%s: got %v, want %s", what, err, code)
	}
}

// Each library raises the proxy's error codes, does not take them for a held key, and does not repeat
// the command. The exception is node-redlock, which repeats it and reports the codes only as events.
func TestErrorCodes(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	proxy := startProxy(t, holdfasttest.New(t))
	for _, code := range []string{"UNAVAILABLE", "REFUSED"} {
		run := func(library string, want map[string]int, check func(t *testing.T, addr string)) {
			t.Run(code+"/"+library, func(t *testing.T) {
				t.Parallel()
				addr, stop := startFailing(t, proxy, code)
				check(t, addr)
				if got := stop(); !maps.Equal(got, want) {
					t.Errorf("commands sent: %v, want %v", got, want)
				}
			})
		}
		for library, p := range programs {
			run(library, p.failing, func(t *testing.T, addr string) { runProgram(t, library, addr, "errors", code) })
		}

		// Both Go libraries follow a failed acquire with a release.
		run("redsync", map[string]int{"acquire": 2, "extend": 1, "release": 1}, func(t *testing.T, addr string) {
			locks, expiry := redsync.New(goredis.NewPool(connect(t, addr))), redsync.WithExpiry(time.Hour)
			wantCode(t, "TryLock", locks.NewMutex("failing-acquire", expiry).TryLock(), code)
			_, err := locks.NewMutex("failing-extend", expiry).Extend()
			wantCode(t, "Extend", err, code)
			_, err = locks.NewMutex("failing-release", expiry).Unlock()
			wantCode(t, "Unlock", err, code)
		})
		// rueidislock extends and releases in the background, and returns no error for either.
		run("rueidislock", map[string]int{"acquire": 2}, func(t *testing.T, addr string) {
			locker := newLocker(t, addr, rueidislock.LockerOption{KeyValidity: time.Minute, KeyMajority: 1})
			_, _, err := locker.TryWithContext(t.Context(), "failing-acquire")
			wantCode(t, "TryWithContext", err, code)
		})
	}
}

// Each library reports that a transaction failed, runs none of its commands, and can go on afterwards.
// The transaction would release the key "held" and acquire the key "free".
func TestMulti(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	run := func(library string, check func(t *testing.T, addr string)) {
		t.Run(library, func(t *testing.T) {
			t.Parallel()
			check(t, startProxy(t, holdfasttest.New(t)))
		})
	}
	for library, p := range programs {
		if p.multi {
			run(library, func(t *testing.T, addr string) { runProgram(t, library, addr, "multi") })
		}
	}
	run("go-redis", func(t *testing.T, addr string) {
		ctx, c := t.Context(), connect(t, addr)
		if err := c.SetNX(ctx, "held", "before", time.Hour).Err(); err != nil {
			t.Fatal(err)
		}
		_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.SetNX(ctx, "free", "inside", time.Hour)
			p.Del(ctx, "held")
			return nil
		})
		wantCode(t, "TxPipelined", err, "EXECABORT")
		if got, err := c.MGet(ctx, "held", "free").Result(); err != nil || got[0] != "before" || got[1] != nil {
			t.Errorf("MGET after the transaction: %v, %v", got, err)
		}
	})
	run("rueidis", func(t *testing.T, addr string) {
		ctx, c := t.Context(), newLocker(t, addr, rueidislock.LockerOption{}).Client()
		acquire := func(key, value string) rueidis.Completed {
			return c.B().Set().Key(key).Value(value).Nx().Ex(time.Hour).Build()
		}
		if err := c.Do(ctx, acquire("held", "before")).Error(); err != nil {
			t.Fatal(err)
		}
		replies := c.DoMulti(ctx, c.B().Multi().Build(), acquire("free", "inside"), c.B().Del().Key("held").Build(), c.B().Exec().Build())
		wantCode(t, "SET", replies[1].Error(), "REFUSED")
		wantCode(t, "DEL", replies[2].Error(), "REFUSED")
		wantCode(t, "EXEC", replies[3].Error(), "EXECABORT")
		if got, err := c.Do(ctx, c.B().Mget().Key("held", "free").Build()).AsStrSlice(); err != nil || got[0] != "before" || got[1] != "" {
			t.Errorf("MGET after the transaction: %q, %v", got, err)
		}
	})
}
