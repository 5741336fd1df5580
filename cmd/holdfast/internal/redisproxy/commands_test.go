package redisproxy

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// Debian's redis-server is too old for these. The replies are from the documentation of Redis 8.4
// and Valkey 9.
func TestConditionalCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("nil", "set", "k", "", "ifeq", "", "px", "1000")
		for _, del := range [][]string{{"delex", "k"}, {"delex", "k", "IFEQ", "v"}, {"delex", "k", "IFNE", "w"}, {"delifeq", "k", "v"}} {
			c.want(":0", del...)
			c.want("+OK", "set", "k", "v", "px", "1000")
			c.want("nil", "set", "k", "v", "ifeq", "w", "px", "9000")
			c.want("+OK", "set", "k", "v", "IFEQ", "v", "px", "5000")
			c.wantTTL("k", 5000)
			c.want(":0", "delex", "k", "ifeq", "w")
			c.want(":0", "delex", "k", "ifne", "v")
			c.want(":0", "delifeq", "k", "w")
			c.want(":1", del...)
		}
		c.want("-syntax error", "set", "k", "v", "nx", "ifeq", "v")
		c.want("-wrong number", "delex", "k", "ifeq")
	})
}

func TestRefusals(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "held", "v", "px", "5000")
		manyKeys := []string{"mget"}
		for i := range maxKeys + 1 {
			manyKeys = append(manyKeys, strconv.Itoa(i))
		}
		for _, args := range [][]string{
			{"incr", "k"}, {"flushall"}, {"nonsense"}, {"client", "kill", "x"}, {"script", "kill"}, manyKeys,
			{"set", "k", "v"}, {"setnx", "k", "v"}, {"mset", "k", "v"}, {"set", "held", "v"},
			{"set", "held", "w", "px", "9000"}, {"set", "held", "w", "ifeq", "v", "px", "9000"},
			{"eval", `redis.call("del", "held") redis.call("set", "held", "w", "px", 9000)`, "0"},
			{"eval", `redis.call("hset", "k", "f", "v")`, "0"},
			{"set", "held", "v", "keepttl"}, {"expire", "held", "9", "gt"}, {"delex", "held", "ifdeq", "0"},
			{"set", "k", strings.Repeat("v", 257), "px", "1000"},
			{"set", "k", strings.Repeat("\xff", maxBinaryValueBytes+1), "px", "1000"},
		} {
			c.want("-"+resp.Purpose, args...)
			c.want("-"+resp.CodeRefused, args...)
		}
		c.want("-key is too long", "set", strings.Repeat("k", 1024), "v", "px", "1000")
		for _, ttl := range []string{"86400001", "4294968296", "288230376151712744"} { // the last two wrap around to 1 s
			c.want("-lease", "set", "k", "v", "px", ttl)
			c.want("-lease", "pexpire", "held", ttl)
		}
		c.want("*2 nil $v", "mget", "k", "held")
		c.wantTTL("held", 5000)
	})
}

func TestStoredForm(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "select", "3")
		for _, test := range []struct{ key, value, name, stored string }{
			{"jobs:é", "a\nb", "redis/3/jobs:é", "a\nb"},
			{"", "", "redis/3/base64:", "base64:"},
			{"\n", "\xff", "redis/3/base64:Cg", "base64:_w"},
			{"base64:Cg", "base64:_w", "redis/3/base64:YmFzZTY0OkNn", "base64:YmFzZTY0Ol93"},
			{"text", strings.Repeat("v", 256), "redis/3/text", strings.Repeat("v", 256)},
			{"binary", strings.Repeat("\xff", 186), "redis/3/binary", "base64:" + strings.Repeat("_", 248)},
		} {
			c.want("+OK", "set", test.key, test.value, "nx", "px", "5000")
			c.want("$"+test.value, "get", test.key)
			if state, err := s.Client().Holders(t.Context(), test.name); err != nil || state.Total != 1 || state.Holders[0].Value != test.stored {
				t.Errorf("%q: %+v, %v", test.name, state, err)
			}
		}
	})
}

// As in Redis, TTL rounds to the nearest second, and half a second up.
func TestTTLIsRounded(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		const script = `redis.call("set", KEYS[1], "v", "px", ARGV[1]) return redis.call("ttl", KEYS[1])`
		for millis, want := range map[string]string{"99000": ":99", "99499": ":99", "99500": ":100", "100000": ":100"} {
			c.want(want, "eval", script, "1", "k"+millis, millis)
		}
	})
}

func TestDefaultTTL(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, _ *testProxy) {
		c := startProxy(t, s, Config{DefaultTTL: time.Minute}).connect()
		c.want(":1", "setnx", "k", "v")
		c.want(":0", "setnx", "k", "w")
		c.wantTTL("k", 60000)
		c.want(":1", "expire", "k", "100")
		c.want("+OK", "mset", "k", "v") // asks for more time, not less
		c.wantTTL("k", 100000)
	})
}

func TestScriptMaySelectOnlyItsOwnDatabase(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		const script = `redis.pcall("SELECT", tonumber(ARGV[1])) return redis.call("set", KEYS[1], "v", "nx", "px", 5000)`
		c := p.connect()
		c.want("-"+resp.CodeRefused, "eval", script, "1", "k", "2")
		c.want("+OK", "select", "2")
		c.want("+OK", "eval", script, "1", "k", "2")
	})
}
