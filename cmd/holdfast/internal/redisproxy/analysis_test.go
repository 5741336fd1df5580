package redisproxy

import "testing"

func TestScriptAnalysis(t *testing.T) {
	const others, acquire = 1, 2
	s := newScripts()
	for source, want := range map[string]int{
		// The forms that lock libraries use.
		releaseScript: 0, // Laravel, redlock-rb
		extendScript:  0,
		`local v = redis.call("GET", KEYS[1]) if v == ARGV[1] then return redis.call("DEL", KEYS[1]) elseif v == false then return -1 end`: 0, // redsync
		`local v = redis.call('get', KEYS[1]) local ttl = ARGV[2] if not v then return 0 end
			ttl = ttl + redis.call('pttl', KEYS[1]) redis.call('pexpire', KEYS[1], ttl)`: 0, // redis-py
		`local n = 0 for i, key in ipairs(KEYS) do redis.pcall("del", key) n = n + 1 end return n`: 0, // node-redlock
		`for i, key in ipairs(KEYS) do redis.call("exists", key) end
			for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end return #KEYS`: acquire,
		`local key = KEYS[1] local id = ARGV[1] if redis.call('get', key) == id then return redis.call('del', key) end`: 0, // redis-semaphore
		`local r = redis.call("PEXPIREAT",KEYS[1],ARGV[2]);redis.call("GET",KEYS[1]);return r`:                          0, // rueidislock
		`return {redis.call("get", KEYS[1]), redis.call("pttl", KEYS[1])}`:                                              0, // redlock-rb

		`redis.pcall("SELECT", tonumber(ARGV[1]))`:                                                       0,
		`return redis.call("del", unpack(KEYS))`:                                                         0,
		`local a, b = unpack(KEYS) local c = b redis.call("mget", a, c) return redis.status_reply("OK")`: 0,
		`for i = 1, table.getn(KEYS) do redis.call("del", KEYS[i]) end`:                                  0,
		`redis.call("msetnx", KEYS[1], ARGV[1], KEYS[2], ARGV[1])`:                                       acquire,

		`redis.call("get", "k")`:                             others,
		`redis.call("del", KEYS[1], ARGV[1])`:                others,
		`redis.call("mset", KEYS[1], unpack(ARGV))`:          others | acquire,
		`redis.call(ARGV[1], KEYS[1])`:                       others | acquire,
		`local call = redis.call`:                            others | acquire,
		`local r = redis`:                                    others | acquire,
		`redis[ARGV[1]]("get", KEYS[1])`:                     others | acquire,
		`local a, b = KEYS[1], ARGV[1] redis.call("get", b)`: others,
		`local a = KEYS[1] while true do local b = a redis.call("get", b) a = "k" end`: others,
		`local k = KEYS[1] local function f(k) redis.call("get", k) end`:               others,
		`local k = KEYS[1] for k = 1, 2 do redis.call("get", k) end`:                   others,
		`local self, t = KEYS[1], {} function t:f() redis.call("get", self) end`:       others,
		`for k in pairs(KEYS) do redis.call("get", k) end`:                             others,
		`local ipairs = f for _, k in ipairs(KEYS) do redis.call("get", k) end`:        others,
		`local unpack = table.insert unpack(KEYS, 1, "k") redis.call("get", KEYS[1])`:  others,
		`local _, t = ipairs(KEYS) t[1] = "k" redis.call("get", KEYS[1])`:              others,
		`KEYS[1] = "k" redis.call("get", KEYS[1])`:                                     others,
		`local KEYS = ARGV redis.call("get", KEYS[1])`:                                 others,
	} {
		_, use, err := s.prepare("eval", []string{source, "0"})
		if err != nil || use.mayUseOthers != (want&others != 0) || use.mayAcquire != (want&acquire != 0) {
			t.Errorf("%s: got %+v, %v", source, use, err)
		}
	}
}
