package redisproxy

import "testing"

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
			`return {redis.call("del", KEYS[1]), redis.call("setnx", KEYS[1], "1.5"), redis.call("pttl", KEYS[1]), redis.call("pexpire", KEYS[1], 99500), redis.call("ttl", KEYS[1])}`,
			`return redis.call("set", KEYS[1], "1.5", "ex", 100).ok`, `return redis.call("del", KEYS[1])`,
			`return {redis.call("set", "brief", "v"), redis.call("del", "brief")}`,
			`return redis.call("pexpire", KEYS[1], 1.5)`, `return redis.pcall("pexpire", KEYS[1], "x")`, `return redis.pcall("pexpire", KEYS[1], "x").err`,
			`return redis.call()`, `return redis.call("get", {})`, `error({err = "MY error"})`,
		} {
			tw.compare("eval", source, "1", "k", "\xff\x00", "60000")
		}
	}
}
