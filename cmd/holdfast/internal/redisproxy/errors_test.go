package redisproxy

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
)

func TestRefusalsAreLoggedWithoutValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret = "sesame"
		var lines []string
		s := holdfasttest.New(t)
		c := startProxy(t, s, Config{Logf: func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }}).connect()
		wantLine := func(want string, args ...string) {
			t.Helper()
			lines = nil
			wantReply(t, args[0], c.do(args...), "-")
			synctest.Wait()
			if got := strings.Join(lines, "\n"); !strings.HasSuffix(got, want) || want == "" && got != "" || strings.Contains(got, secret) {
				t.Errorf("%q logs %q, want %q", args, got, want)
			}
		}
		c.want("+OK", "set", secret, secret, "ex", "600")
		wantLine("REFUSED unknown command 'hset'", "HSET", secret, secret, secret)
		wantLine("REFUSED unknown command 'publish'", "eval", `redis.pcall("publish", ARGV[1])`, "0", secret)
		wantLine("REFUSED unknown command '...'", secret)
		wantLine("the option '...' is not supported", "expire", secret, "1", secret)
		wantLine("'cjson' is not available", "eval", "return cjson", "0")
		wantLine("database of its connection", "eval", `redis.pcall("select", 7)`, "0")
		wantLine("as it would in Redis: ...", "eval", `redis.call("del", KEYS[1]) error(KEYS[1])`, "1", secret)
		wantLine("cannot be overwritten", "set", secret, "other", "ex", "1")
		wantLine("REFUSED holdfast: bad argument: lease: must be at most 24h, the server's maximum (HOLDFAST_MAX_LEASE)", "expire", secret, "900000")
		wantLine("", "eval", `return redis.error_reply(ARGV[1])`, "0", "REFUSED "+secret)
		wantLine("", "expire", secret, secret) // Redis rejects it too
		wantLine("", "client", "maint_notifications", "on")
		wantLine("", "hset")
		wantLine("", "another-"+secret)
		time.Sleep(logInterval)
		wantLine("'hset' (1 more since the last such line)", "hset")
		s.SetDelay(time.Hour)
		wantLine("UNAVAILABLE holdfast: the cluster did not respond in time", "get", secret)
	})
}
