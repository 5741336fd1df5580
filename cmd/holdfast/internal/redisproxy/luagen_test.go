package redisproxy

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// luaGrammar lists the forms of each symbol. A form refers to a symbol as <name>. The first form of a
// symbol must not lead back to it.
//
// It leaves out what Lua does not specify: the length of a list with gaps, the order of a table's
// fields, and the sign of zero and NaN. So the variables have types: a, b and c are any values, m
// and n numbers, s a string, l a list, r a record, and f and g functions.
var luaGrammar = map[string][]string{
	"script": {`local a, b, c, m, n, s, l, r, log = 1, "b", false, 2, 3, "text", {4, 5}, {x = 6}, {}
		local function f(...) return ... end
		local g = f
		local function note(...) for i = 1, select("#", ...) do log[#log + 1] = show((select(i, ...))) end end
		<block> <block>
		note(a, b, c, m, n, s, r.x, r.y, r[1], r[2], (g()), unpack(l)) return {log, <any>}`},
	"block": {`<stmt>`, `<stmt> <stmt>`, `<stmt> <stmt> <stmt>`},
	"stmt": {
		`note(<values>);`, `note(<values>);`, `<var> = <any>;`, `<var> = <values>;`, `<var>, <var> = <values>;`, `<var>, <var>, <var> = <values>;`,
		`a, b = b, a;`, `m, n, l[1], l[2] = n, m, l[2], l[1];`, `r.x, r, r.y = <any>, {}, <any>;`, `m, r[m] = 1, <any>;`, `m, s = <num>, <str>;`, `n = <int>;`,
		`local a = <any>;`, `local b, c = <values>;`, `local c;`, `l = <list>;`, `r = {<any>, x = <any>};`, `r = {y = <any>, <values>};`,
		`table.insert(l, <num>);`, `table.insert(l, <position>, <str>);`, `l[#l + 1] = <num>;`,
		`if <any> then <block> end`, `if <any> then <block> elseif <any> then <block> else <block> end`, `do <block> end`,
		`for n = <bound>, <bound> do <body> end`, `for n = <bound>, <bound>, <step> do <body> end`,
		`for n, a in <pairs>(<list>) do <body> end`, `for a in next, <list> do <body> end`, `for n, b in f(next, <list>) do <body> end`,
		`do local i = 0 while <any> do i = i + 1 if i > 2 then break end <body> end end`,
		`do local i = 0 while true do if <any> then <block> end i = i + 1 if i > 2 then break end end end`,
		`do local i = 0 repeat <block> i = i + 1 local c = <any> until c or i > 2 end`, `repeat <body> until true;`,
		`do local v = <any> g = function() return v end end`, `local g = function() return g(), <any> end;`,
		`do local function h(<params>) <block> return <values> end note(h(<values>)) end`,
		`do local function h(<params>) <block> return f(<values>) end <var>, <var> = h(<values>) end`,
		`do local function h(a, ...) local b, c = ... <block> a = ... return a, (...), c, ... end note(h(<values>)) end`,
		`do local o = {v = <any>} function o:get(a) return self.v, a end note(o:get(<values>)) end`,
		`note(<command>);`, `<keyStmt>`,
	},
	"body":   {`<block>`, `<block>`, `if <any> then break end <block>`, `if <any> then local v = <any> g = function() return v end break end`, `<block> break`},
	"params": {`a`, `a, b`, `c, b, a`, ``},
	"var":    {`a`, `b`, `c`, `r.x`, `r.y`, `r[1]`, `r[2]`},
	"values": {`<any>`, `<any>, <any>`, `<any>, <any>, <any>`, `f(<values>)`, `<any>, f()`, `unpack(<list>)`, `unpack(<list>, <bound>, <bound>)`, `select(<position>, 7, <values>)`},
	"any": {
		`<var>`, `<var>`, `<var>`, `nil`, `true`, `false`, `<num>`, `<num>`, `<str>`, `<str>`, `(f(<values>))`, `f(<any>)`, `not <any>`,
		`<any> and <any>`, `<any> or <any>`, `(<any> and <any>)`, `(<any> or <any>)`, `(<any>) == (<any>)`, `(<any>) ~= (<any>)`,
		`<num> <order> <num>`, `<str> <order> <str>`, `tonumber(<numeric>)`, `tonumber(<malformed>)`, `tonumber(<digits>, <base>)`, `<rare>`,
	},
	"rare": {`#l`, `type(<any>)`, `type(string)`, `assert(<any>)`, `(<any>) + 1`, `(<any>) < 1`, `#(<any>)`, `tostring(1e999)`, `redis.error_reply(<str>).err`, `redis.status_reply(<any>).ok`, `#{<num>, x = f(<any>)}`},
	"num": {
		`<int>`, `m`, `n`, `<literal>`, `(<operand> + <operand>)`, `(<operand> - <operand>)`, `(<operand> * <divisor>)`, `(<operand> / <divisor>)`,
		`(<operand> % <divisor>)`, `(- <operand>)`, `(<int> ^ 2)`, `#<str>`, `#<list>`, `table.getn(<list>)`, `string.len(<divisor>)`, `select("#", <values>)`,
		`math.floor(<operand>)`, `math.ceil(<operand>)`, `math.min(<operand>, <operand>)`, `math.max(<operand>, <operand>)`,
	},
	"operand":   {`<num>`, `<num>`, `<numeric>`},
	"int":       {`1`, `0`, `2`, `3`, `(-1)`, `(-7)`, `10`, `60000`},
	"literal":   {`0.1`, `2.5`, `.5`, `5.`, `1e3`, `1E-5`, `0x1F`, `0010`, `1e14`, `1e15`, `123456789012345678`, `9007199254740993`, `1700000000000`, `0xffffffffffffffff`},
	"divisor":   {`3`, `(-3)`, `0.1`, `1000`, `"7"`, `1e15`, `2.5`},
	"numeric":   {`"10"`, `"010"`, `"1e3"`, `" 5 "`, `"\r5\v"`, `"0x10"`, `"-0x1.8"`, `"+.5"`, `"5."`, `"99999999999999999999"`, `"1\0x"`, `ARGV[2]`},
	"malformed": {`""`, `" "`, `"1_0"`, `"0b1"`, `"0o7"`, `"0x"`, `"1e"`, `"1 2"`, `"--1"`, `"+-1"`, `"0x-1"`, `"1.5x"`, `"inf"`, `"1e999"`, `<any>`},
	"digits":    {`"10"`, `11`, `"ff"`, `"0x1f"`, `"-1"`, `" z "`, `"1.5"`, `""`, `"1_0"`, `"fffffffffffffffff"`},
	"base":      {`16`, `2`, `10`, `36`, `"8"`, `nil`},
	"str": {
		`s`, `""`, `"a"`, `'B'`, `"a b"`, `"-x y"`, `"\200\0\n"`, `[[long]]`, `ARGV[1]`, `<numeric>`, `show(<any>)`,
		`string.sub(<str>, <index>)`, `(<str>):sub(<index>, <index>)`, `string.sub(<divisor>, <index>, <index>)`,
	},
	"index":    {`<int>`, `-2`, `-4`, `-5`, `4`, `"2"`, `1.9`, `-1.9`},
	"bound":    {`1`, `0`, `2`, `3`, `"2"`, `1.5`},
	"step":     {`1`, `-1`, `2`, `0.5`, `"1"`},
	"position": {`1`, `"1"`, `1.5`},
	"order":    {`<`, `<=`, `>`, `>=`},
	"pairs":    {`ipairs`, `pairs`},
	"list":     {`{1, 2}`, `{<num>, <str>}`, `{<str>, <num>, unpack(ARGV)}`, `{7, 8, unpack(l, 1, 2)}`},

	"keyStmt": {
		`local k = <key>;`, `local j, k = <key>, <key>;`, `local j, k = unpack(KEYS);`, `k = <key>;`, `j, k = k, j;`,
		`for _, k in <pairs>(KEYS) do note(<command>) end`, `for k in ipairs(KEYS) do note(<command>) end`, `for _, k in ipairs(ARGV) do note(<command>) end`,
		`for i = 1, 2 do local j = k note(<command>) k = <key> end`, `do local function h(k) return <command> end note(h(<key>)) end`,
		`KEYS[1] = <key>;`, `table.insert(KEYS, 1, "other");`, `do local _, t = ipairs(KEYS) t[1] = "other" end`, `do local KEYS = ARGV note(<command>) end`,
		`do local unpack = function() return "other" end note(<command>) end`, `do local call = redis.call call("set", <key>, "v") end`,
		`do local api = redis api.call("setnx", <key>, "v") end`,
	},
	"command": {
		`redis.call("get", <key>)`, `redis.pcall("DEL", <key>, <key>)`, `redis.call("exists", unpack(KEYS))`, `redis.call("mget", <key>, <key>)[2]`,
		`redis.call("set", <key>, <value>).ok`, `redis.call("setnx", <key>, <value>)`, `redis.call("msetnx", <key>, "v", <key>, "w")`,
		`redis.call("mset", <key>, unpack({"v", "other", "w"})).ok`, `redis.pcall("pexpire", <key>, <expiry>)`, `redis.call(f("setnx"), <key>, "v")`,
		`redis.call("getrange", <key>, <step>, -1)`,
	},
	"key":    {`KEYS[1]`, `KEYS[2]`, `KEYS[#KEYS]`, `k`, `k`, `j`, `"other"`, `ARGV[1]`},
	"value":  {`<str>`, `<literal>`, `<literal> / <divisor>`, `1e999`},
	"expiry": {`600000`, `"0"`, `1.5`, `"x"`, `ARGV[2] * 1000`},
}

// luaPrelude defines show, which converts a value to a string without the sign of a zero.
const luaPrelude = `local j, k = KEYS[2], KEYS[1]
	local function show(v) if v == 0 then return "0" elseif type(v) == "table" then return "table" end return tostring(v) end `

var luaSymbol = regexp.MustCompile(`<[a-zA-Z]+>`)

// generateLua expands the symbols of form. Below depth it takes the shortest way to an end.
func generateLua(r *rand.Rand, form string, depth int) string {
	return luaSymbol.ReplaceAllStringFunc(form, func(symbol string) string {
		forms := luaGrammar[strings.Trim(symbol, "<>")]
		if len(forms) == 0 {
			panic("no symbol " + symbol)
		}
		choice := forms[r.IntN(len(forms))]
		if depth <= 0 && luaSymbol.MatchString(choice) {
			choice = forms[0]
		}
		return generateLua(r, choice, depth-1)
	})
}
