package redisproxy

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// evaluate runs a script for which every key is free.
func evaluate(s *scripts, source string, args ...string) any {
	op, _, err := s.prepare("eval", append([]string{source, "0"}, args...))
	if err != nil {
		return err
	}
	return op(newView(nil))
}

func TestScriptRefusals(t *testing.T) {
	s := newScripts()
	for source, want := range map[string]string{
		`while true do end`:                             "instructions",
		`local function f() return f() end f()`:         "instructions",
		`local function f() return 1 + f() end f()`:     "stack overflow",
		`local s = "x" while true do s = s .. s end`:    "concatenation",
		`return function(s) return s .. s end`:          "concatenation",
		strings.Repeat("local f = function() end ", 16): "functions",
		`return string.rep("x", 1e9)`:                   "'rep' is not available",
		`return ("x"):rep(1e9)`:                         "'rep' is not available",
		`return unpack({}, 1, 1e9)`:                     "too many results",
		`local t = {} t[1] = t t[2] = t return t`:       "too large",
		`x = 1`:                             "cannot be assigned",
		`redis = 1`:                         "cannot be assigned",
		`redis.call = 1`:                    "cannot be assigned",
		`local s = "" s.sub = 1`:            "cannot be assigned",
		`table.insert(redis, 1)`:            "table expected",
		`redis.call("eval", "return 1", 0)`: "unknown command",
		`redis.call("select", 1)`:           "unknown command",
	} {
		if got, _ := evaluate(s, source).(errorReply); !strings.Contains(string(got), want) {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
	for _, name := range strings.Fields("_G os io debug package coroutine require load loadstring loadfile dofile print pcall setfenv getfenv setmetatable getmetatable rawset newproxy collectgarbage") {
		if got, _ := evaluate(s, "return type("+name+")").(errorReply); !strings.Contains(string(got), "is not available") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// allocated returns the bytes that f allocates, whether or not it keeps them.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// maxScriptAllocation is what compiling and running any script may allocate.
const maxScriptAllocation = 32 << 20

var greedyScripts = []string{
	`local t = {} t[6e7] = 1 table.insert(t, 6e7, 1)`,
	`local t while true do t = {t} t[256] = 1 end`,
	`local t while true do t = {t, [256] = 1, a = 1, [0.5] = 1} end`,
	`local t while true do t = {t, unpack(ARGV)} end`,
	`local function f(...) local t while true do t = {t, ...} end end f(unpack(ARGV, 1, 160))`,
	`local function f(...) return f(...) end f(unpack(ARGV, 1, 160))`,
	`local t while true do t = {t, redis.call("mget", unpack(ARGV, 1, 240))} end`,
	`local n = {} for i = 1, 240 do n[i] = i / 7 end while true do redis.call("mget", unpack(n)) end`,
	`local t while true do t = {t, redis.pcall(ARGV[1])} end`,
	`local t while true do t = {t, redis.pcall("set", "k", "v", ARGV[1])} end`,
	`local t, s, f = nil, ARGV[1], redis.error_reply while true do t = {t, f(s), f(s), f(s)} end`,
	`local t, f = nil, redis.pcall while true do t = {t, f(), f(), f(), f(), f()} end`,
	`local a, b, c = 0, 0, 0 while true do a, b, c = {[256] = a}, {[256] = b}, {[256] = c} end`,
	`while true do tonumber(ARGV[1]) end`,
	"return " + strings.Repeat("{", 4000) + strings.Repeat("}", 4000),
	"return " + strings.Repeat("-(", 2700) + "x" + strings.Repeat(")", 2700),
	"return {" + strings.Repeat("function()end,", 580) + "}",
	"local a = 1 return a" + strings.Repeat("+a", 4000),
}

func greedyArgs() []string {
	args := []string{strings.Repeat("X\xff", maxArgBytes/2)}
	for len(args) < maxArgs-3 {
		args = append(args, fmt.Sprint(len(args)))
	}
	return args
}

func TestScriptMemory(t *testing.T) {
	s, args := newScripts(), greedyArgs()
	for _, source := range greedyScripts {
		n := allocated(func() { evaluate(s, source, args...) })
		if t.Logf("%5d KB: %.80s", n>>10, source); n > maxScriptAllocation {
			t.Error("too much")
		}
	}
}

func TestScriptCacheIsBounded(t *testing.T) {
	s := newScripts()
	for i := range 2 * maxScripts {
		if loaded, err := s.load(fmt.Sprint("return ", i)); err != nil || s.find(loaded.sha) == nil {
			t.Fatalf("script %d is not cached: %v", i, err)
		}
	}
	if len(s.bySHA) != maxScripts {
		t.Errorf("%d scripts are cached", len(s.bySHA))
	}
}

// Each connection can have a command that waits for the cluster. Compiled code is much larger than
// its source, so only the cache may keep it.
func TestWaitingScriptsKeepNoCode(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s, ops := newScripts(), make([]operation, 50)
	before := heap()
	for i := range ops {
		ops[i], _, _ = s.prepare("eval", []string{fmt.Sprintf("local f if f then %s end return %d", strings.Repeat("f()", 2600), i), "0"})
		ops[i](newView(nil))
	}
	s.command("flush", nil)
	if each := (heap() - before) / int64(len(ops)); each > 3*maxArgBytes {
		t.Errorf("each keeps %d bytes", each)
	}
	if got := ops[7](newView(nil)); got != int64(7) {
		t.Errorf("a script that has left the cache replies %v", got)
	}
}

func FuzzRedisScript(f *testing.F) {
	for _, source := range slices.Concat(greedyScripts[:4], []string{releaseScript, obtainScript, `return {1, {err = "a\r\nb"}, {ok = ARGV[1]}}`}) {
		f.Add(source)
	}
	s, args := newScripts(), greedyArgs()
	f.Fuzz(func(t *testing.T, source string) {
		var reply any
		if n := allocated(func() { reply = evaluate(s, source[:min(len(source), maxArgBytes)], args...) }); n > maxScriptAllocation {
			t.Fatalf("allocated %d bytes", n)
		}
		checkReply(t, reply)
		if got := evaluate(s, `return redis.call("exists", string.sub(ARGV[1], 1))`, "k"); got != int64(0) {
			t.Fatalf("the next script got %v", got)
		}
	})
}
