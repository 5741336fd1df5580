package redisproxy

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// evaluate runs a script for which every key is free.
func evaluate(s *scripts, source string, args ...string) any {
	op, _, err := s.prepare("eval", append([]string{source, "0"}, args...))
	if err != nil {
		return err
	}
	return op(newView(nil))
}

func wantScriptError(t *testing.T, s *scripts, source, code, text string) {
	t.Helper()
	if got, _ := evaluate(s, source).(resp.Error); !strings.HasPrefix(got.Text, code+" ") || !strings.Contains(got.Text, text) {
		t.Errorf("%.100s: got %q, want %s and %q", source, got, code, text)
	}
}

func TestScriptRefusals(t *testing.T) {
	s := newScripts()
	const longList = `local t = {} for i = 1, 257 do t[i] = i end `
	for source, want := range map[string]string{
		`while true do end`:                                                        "instructions",
		`local function f() return f() end f()`:                                    "instructions",
		`local function f() return 1 + f() end f()`:                                "stack overflow",
		`local t = {} t[256] = 1 local function f(...) f(1, ...) end f(unpack(t))`: "overflow",
		`local s = "x" while true do s = s .. s end`:                               "concatenation",
		`return function(s) return s .. s end`:                                     "concatenation",
		strings.Repeat("local f = function() end ", 16):                            "functions",
		"return type(" + strings.Repeat("1,", 220) + "1)":                          "register overflow",
		"return {" + strings.Repeat("1,", 50) + "f()}":                             "table constructor",
		"return {" + strings.Repeat("1,", 50) + "a = {}}":                          "table constructor",
		"#!lua\nreturn 1":                                         "syntax",
		`local goto = 1`:                                          "syntax",
		`return string.rep("x", 1e9)`:                             "'rep' is not available",
		`return ("x"):rep(1e9)`:                                   "'rep' is not available",
		`return unpack({}, 1, 1e9)`:                               "256 elements",
		longList + `return #t`:                                    "256 elements",
		longList + `return unpack(t)`:                             "256 elements",
		longList + `table.insert(t, 1)`:                           "256 elements",
		`table.insert({}, -1e9, 1)`:                               "256 elements",
		`local t = {} t[1] = t t[2] = t return t`:                 "too deep",
		`local t = {} for i = 1, 9 do t = {t, t, t} end return t`: "too large",
		`return {double = 1.5}`:                                   "'double'",
		`return {{map = {}}}`:                                     "'map'",
		`return pairs(redis)`:                                     "table expected",
		`redis.call("eval", "return 1", 0)`:                       "unknown command",
		`redis.pcall("incr", "k") return 1`:                       "unknown command",
		`redis.pcall("set", "k", "v", "get") return 1`:            "option",
	} {
		wantScriptError(t, s, source, resp.CodeRefused, want)
	}
	for name := range strings.FieldsSeq("_G os io debug package coroutine require load loadstring loadfile dofile print pcall setfenv getfenv setmetatable getmetatable rawset newproxy collectgarbage") {
		wantScriptError(t, s, "return type("+name+")", resp.CodeRefused, "is not available")
	}
}

// Redis rejects these too.
func TestScriptErrors(t *testing.T) {
	s := newScripts()
	for source, want := range map[string]string{
		`x = 1`:                     "cannot be assigned",
		`redis = 1`:                 "cannot be assigned",
		`redis.call = 1`:            "cannot be assigned",
		`local s = "" s.sub = 1`:    "cannot be assigned",
		`local t = {}; ("").x = 1`:  "cannot be assigned",
		`return "0b1" + 1`:          "number expected",
		`table.insert({}, 1, 2, 3)`: "wrong number of arguments",
		`return return`:             "compiling",
		`break`:                     "compiling",
		`return 1e+`:                "malformed number",
		`::again::`:                 "compiling",
		"return " + strings.Repeat("#", 200) + "ARGV": "syntax levels",
	} {
		wantScriptError(t, s, source, "ERR", want)
	}
}

// Lua does not count these as nesting.
func TestLongChainsInScripts(t *testing.T) {
	for _, source := range []string{
		"local a = 0 return 1" + strings.Repeat("+a", 500),
		"local a if a then" + strings.Repeat(" elseif a then", 500) + " else return 1 end",
		"local t = {1} t.t = t return t" + strings.Repeat(".t", 500) + "[1]",
	} {
		if got := evaluate(newScripts(), source); got != int64(1) {
			t.Errorf("%.60s: got %v", source, got)
		}
	}
}

// The goroutine of a command goes on to wait for the cluster, and there are thousands of them.
func TestScriptsLeaveSmallStacks(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would shrink them
	stacks := func() int64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.StackInuse)
	}
	const goroutines = 64
	s, end := newScripts(), make(chan struct{})
	defer close(end)
	for _, source := range []string{
		"return " + strings.Repeat("not ", 190) + "ARGV",
		`local t = {} t[1] = t return t`,
		`local function f() for _ in f do end end f()`,
	} {
		runtime.GC()
		before, ran := stacks(), make(chan any)
		for range goroutines {
			go func() {
				s.command("flush", nil)
				ran <- evaluate(s, source)
				<-end
			}()
			<-ran
		}
		each := (stacks() - before) / goroutines
		if t.Logf("%d bytes: %.50s", each, source); each > 24<<10 {
			t.Error("too much")
		}
	}
}

func TestPrepareCachesTheScript(t *testing.T) {
	s := newScripts()
	s.prepare("eval", []string{"return", "0"})
	if _, _, err := s.prepare("evalsha", []string{"63143b6f8007b98c53ca2149822777b3566f9241", "0"}); err != nil {
		t.Error(err)
	}
}

func BenchmarkReleaseScript(b *testing.B) {
	s, known := newScripts(), map[string]grant{"k": {held: true, token: 1, value: "v", ttl: 1000}}
	for b.Loop() {
		op, _, _ := s.prepare("eval", []string{releaseScript, "1", "k", "v"})
		op(newView(nil))
		op(newView(known))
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
	`while true do local n = ARGV[1] % 2 end`,
	"local a " + strings.Repeat("while a do ", 190) + "a = function() end " + strings.Repeat("break end ", 190),
	"local a = 1 return a" + strings.Repeat("+a", 4000),
}

func greedyArgs() []string {
	args := []string{strings.Repeat("X\xff", resp.MaxArgBytes/2)}
	for len(args) < resp.MaxArgs-3 {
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
	for i := range maxScripts {
		s.load(fmt.Sprintf("return %*d", resp.MaxArgBytes-len("return "), i))
	}
	large := 0
	for _, cached := range s.bySHA {
		large += len(cached.source) / resp.MaxArgBytes
	}
	if large > 32 {
		t.Errorf("%d scripts of the largest size are cached", large)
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
	if each := (heap() - before) / int64(len(ops)); each > 3*resp.MaxArgBytes {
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
		if n := allocated(func() { reply = evaluate(s, source[:min(len(source), resp.MaxArgBytes)], args...) }); n > maxScriptAllocation {
			t.Fatalf("allocated %d bytes", n)
		}
		checkReply(t, reply)
		if got := evaluate(s, `return redis.call("exists", string.sub(ARGV[1], 1))`, "k"); got != int64(0) {
			t.Fatalf("the next script got %v", got)
		}
	})
}
