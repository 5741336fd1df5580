package redisproxy

import (
	"bufio"
	"bytes"
	"flag"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/internal/test/testseed"
)

var generatedScripts = flag.Int("scripts", 2000, "the number of generated scripts to compare with Redis")

// The twins run in real time, so a TTL is compared only in units of minutes. TestTTLIsRounded checks
// exact values.
func TestScriptsLikeRedis(t *testing.T) {
	tw := startTwins(t)
	for _, protocol := range []string{"2", "3"} {
		tw.compare("hello", protocol)
		for _, source := range []string{
			`return`, `return true`, `return false`, `return 3.99`, `return -3.99`, `return "a\0\r\n"`, `return {}`,
			`return {1, "a", {2, false, true}, nil, 3}`, `return {ok = "fine"}`, `return {err = "MY error"}`, `return {1, {err = "ERR x"}}`,
			`return redis.status_reply("OK")`, `return redis.error_reply("MY error")`, `return redis.error_reply("busy")`,
			`return {KEYS, ARGV, #KEYS, table.getn(ARGV)}`,
			`return {tonumber(ARGV[2]) + 1, ARGV[2] + 1, tostring(12), tostring(1.5), type(KEYS), select("#", 1, 2), tonumber("x") == nil}`,
			`return {math.floor(1.5), math.ceil(1.5), math.min(1, 2), math.max(1, 2), string.sub("hello", 2, -2), ARGV[1]:len()}`,
			`local t = {1} table.insert(t, 2) table.insert(t, 1, 0) return {unpack(t, 2)}`,
			`return {redis.call("get", "free") == false, redis.call("mget", "free")[1] == false}`,
			`return redis.call("set", KEYS[1], 1.5, "nx", "px", ARGV[2] * 10)`, `return redis.call("get", KEYS[1])`,
			`return {redis.call("del", KEYS[1]), redis.call("setnx", KEYS[1], "1.5"), redis.call("pttl", KEYS[1]), redis.call("pexpire", KEYS[1], 900000), math.ceil(redis.call("ttl", KEYS[1]) / 300)}`,
			`return redis.call("set", KEYS[1], "1.5", "ex", 100).ok`, `return redis.call("del", KEYS[1])`,
			`return {redis.call("set", "brief", "v"), redis.call("del", "brief")}`,
			`return redis.call("pexpire", KEYS[1], 1.5)`, `return redis.pcall("pexpire", KEYS[1], "x")`, `return redis.pcall("pexpire", KEYS[1], "x").err`,
			`return redis.call()`, `return redis.call("get", {})`, `error({err = "MY error"})`,
			`local a, b = 1, 2 a, b = b, a return {a, b}`,
			`local t, i = {1, 2}, 1 local function f() i, t[i], t[2] = 2, t[2], t[1] end f() return {i, t}`,
			`local function f(a) local b = 2 a = tostring(a) return {a, b} end return f(1)`,
			`local f = 1 local f = function() return f end return f()`, `return {1, a = tostring(2)}`,
			`local f while true do do local v = 1 f = function() return v end break end end local a, b = 2, 3 return f()`,
			`local i = 0 while true do if false then i = 9 end i = i + 1 if i > 2 then return i end end`,
			`return {tostring(1e15), tostring(0.1 + 0.2), tostring(1e999), tonumber("1e3"), "010" + 0, 0010, tostring(1 % 0.1)}`,
			`local n = 0 for i = 1, ARGV[2], "20000" do n = n + 1 end return n`,
			`local t = {1, 2} table.insert(t, 0, 9) return {t[0], t[1] == nil, t[2], t[3]}`,
			`local t, n = {}, 0 for i = 1, 300 do t[i] = i end for _ in ipairs(t) do n = n + 1 end return n`,
			`return {redis, type(redis), select("#x", 1), select(-1, 1, 2)}`, `return {{ok = "a\0b"}, {err = "\ra\nb\n"}, {err = "a\0b"}}`,
			`return {redis.error_reply("-x"), redis.error_reply("\nb\n"), redis.error_reply(1), redis.status_reply("a", "b")}`,
		} {
			tw.compare("eval", source, "1", "k", "\xff\x00", "60000")
		}
	}
}

// The scripts run on a view, without a cluster, so that they may overwrite values.
func TestGeneratedScriptsLikeRedis(t *testing.T) {
	t.Setenv("LC_ALL", "C") // Redis orders strings by its locale
	redis, s, r := startTwins(t).redis, newScripts(), testseed.Rand(t)
	var failed, refused, declared int
	for i := 0; i < *generatedScripts && !t.Failed(); i++ {
		form := "<script>"
		if i%4 == 0 { // few statements, so that the analysis can often prove something
			form = `local s, f, note = "s", function(v) return v end, type <keyStmt> <keyStmt> return {<command>}`
		}
		source := luaPrelude + generateLua(r, form, 4+r.IntN(5))
		if len(source) > resp.MaxArgBytes {
			continue
		}
		args := []string{source, "2", "k1", "k2", "word", "600"}
		redis.do("flushall")
		redis.do("set", "k2", "held")
		want := redis.do(append([]string{"eval"}, args...)...)

		v := newView(map[string]grant{"k2": {held: true, token: 1, value: "held", ttl: noExpiry}})
		op, use, err := s.prepare("eval", args)
		var reply any = err
		if err == nil {
			reply = op(v)
		}
		got, _ := readReply(bufio.NewReader(bytes.NewReader(resp.AppendReply(nil, reply, 2))))
		switch {
		case strings.HasPrefix(got, "-"+resp.CodeRefused):
			refused++
		case strings.HasPrefix(got, "-ERR") && strings.HasPrefix(want, "-ERR"): // the wording differs
			failed++
		case got != want:
			t.Errorf("%s\ngot   %q\nRedis %q", source, got, want)
		default:
			for key, e := range v.entries {
				if stored := redis.do("get", key); e.held != (stored != "nil") || e.held && stored != "$"+e.value {
					t.Errorf("%s\nleaves %+v in %q, and Redis %q", source, e, key, stored)
				}
			}
		}
		if !use.mayUseOthers && len(v.entries) > 0 {
			declared++
		}
		for key, e := range v.entries {
			if !use.mayUseOthers && !slices.Contains(use.keys, key) || !use.mayAcquire && e.held && e.value != e.before.value {
				t.Errorf("%s\nleaves %+v in %q despite %+v", source, e, key, use)
			}
		}
	}
	t.Logf("of %d scripts, %d failed in both, %d were refused and %d provably used only declared keys", *generatedScripts, failed, refused, declared)
	if !t.Failed() && (failed > *generatedScripts/4 || refused > *generatedScripts/100 || declared == 0) {
		t.Error("too few scripts were compared")
	}
}
