package redisproxy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
	"holdfast/internal/test/harness"
)

// takeAllScript, extendAllScript and releaseAllScript are like those of node-redlock.
const (
	takeAllScript = `for _, k in ipairs(KEYS) do if redis.call("exists", k) == 1 then return 0 end end
		for _, k in ipairs(KEYS) do redis.call("set", k, ARGV[1], "px", 600000) end return 1`
	extendAllScript = `for _, k in ipairs(KEYS) do if redis.call("get", k) ~= ARGV[1] then return 0 end end
		for _, k in ipairs(KEYS) do redis.call("set", k, ARGV[1], "px", 900000) end return 1`
	releaseAllScript = `for _, k in ipairs(KEYS) do if redis.call("get", k) == ARGV[1] then redis.call("del", k) end end return 1`
)

func eval(script, value string, keys ...string) []string {
	return slices.Concat([]string{"eval", script, fmt.Sprint(len(keys))}, keys, []string{value})
}

func TestMultiKeyPollersDoNotStarveTheHolder(t *testing.T) {
	harness.Slow(t)
	const roundTrip, callers = 10 * ms, 150
	ownKeys := func(i, n int) []string { return numbered(n, fmt.Sprint("item/", i, "/%d")) }
	for name, test := range map[string]struct {
		poll       func(i int) []string
		sharedConn bool
		want       string // by default :0
	}{
		"held key first":                   {poll: func(i int) []string { return eval(takeAllScript, "w", append([]string{"held0"}, ownKeys(i, 9)...)...) }},
		"held key last":                    {poll: func(i int) []string { return eval(takeAllScript, "w", append(ownKeys(i, 63), "held0")...) }},
		"failed releases":                  {poll: func(i int) []string { return eval(releaseAllScript, "w", append(ownKeys(i, 9), "held0")...) }, want: ":1"},
		"a busy key":                       {poll: func(int) []string { return eval(takeAllScript, "w", "busy", "held0") }},
		"the holder's value":               {poll: func(i int) []string { return eval(takeAllScript, "v", append(ownKeys(i, 3), "held0")...) }},
		"MGET and a busy key":              {poll: func(int) []string { return []string{"mget", "held0", "busy"} }, want: "*2 $v nil"},
		"MGET of all keys":                 {poll: func(int) []string { return append([]string{"mget"}, numbered(maxKeys, "held%d")...) }, want: "*64" + strings.Repeat(" $v", 64)},
		"failed extensions and a busy key": {poll: func(int) []string { return eval(extendAllScript, "w", "busy", "held0") }},
		"overlapping keys on the holder's connection": {
			poll: func(i int) []string {
				return eval(takeAllScript, "w", fmt.Sprint("item/", i), fmt.Sprint("item/", i+1), "held0")
			}, sharedConn: true,
		},
	} {
		for _, script := range []string{extendAllScript, releaseAllScript, `redis.call("del", unpack(KEYS)) return 1`} {
			t.Run(name, func(t *testing.T) {
				withDelay(t, roundTrip, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
					holder, held := p.connectLikeTCP(), numbered(maxKeys, "held%d")
					holder.want(":1", eval(takeAllScript, "v", held...)...)
					p.connectLikeTCP().pipeline(slices.Repeat([]string{"set busy v ex 60", "del busy"}, 100)...)
					if test.sharedConn { // lets all pollers arrive before they read, so that scheduling does not decide which reads they share
						p.connectLikeTCP().pipeline(numbered(callers+1, "exists item/%d")...)
					}
					synctest.Wait()
					var pollers []*redisConn
					for i := range callers {
						c := holder
						if !test.sharedConn {
							c = p.connectLikeTCP()
						}
						pollers = append(pollers, c)
						c.send(test.poll(i)...)
					}
					synctest.Wait()
					began := time.Now()
					holder.send(eval(script, map[bool]string{true: "v"}[strings.Contains(script, "ARGV")], held...)...)
					if test.sharedConn {
						holder.wantReplies(repeated(callers, ":0")...)
						pollers = nil
					}
					holder.wantReplies(":1")
					wantWithin(t, began, 6*roundTrip)
					for _, c := range pollers { // they arrived before the release, and see the key held
						if reply := c.receive(); reply != cmp.Or(test.want, ":0") {
							t.Fatalf("a poller gets %s", reply)
						}
					}
				})
			})
		}
	}
}

// With its other key free, each script would end early like a poller's.
func TestHolderDoesNotStepAside(t *testing.T) {
	for _, script := range []string{
		`for _, k in ipairs(KEYS) do if redis.call("getrange", k, 0, 1) ~= ARGV[1] then return 0 end end return redis.call("del", unpack(KEYS))`,
		`if redis.call("exists", unpack(KEYS)) == 2 then return redis.call("del", unpack(KEYS)) end`,
	} {
		for _, takenHere := range []bool{false, true} {
			withDelay(t, 10*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
				holder, poller := p.connectLikeTCP(), p.connectLikeTCP()
				map[bool]*testProxy{false: startProxy(t, s, Config{}), true: p}[takenHere].connect().want(":1", eval(takeAllScript, "id:more", "a", "b")...)
				holder.send(eval(script, "id", "a", "b")...)
				synctest.Wait()
				poller.want(":1", eval(takeAllScript, "w", "a", "b")...)
				holder.wantReplies(":2")
			})
		}
	}
}

// The script relies on its own lock, which passes to another holder while the script waits for a busy key.
func TestCommandThatNamesTheValueKeepsItsPosition(t *testing.T) {
	const script = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("set", KEYS[2], ARGV[1], "nx", "ex", 60) end return 0`
	withDelay(t, 10*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		c.want("+OK", "set", "parent", "me", "px", "500")
		p.connectLikeTCP().pipeline(slices.Repeat([]string{"set child v ex 60", "del child"}, 100)...)
		synctest.Wait()
		c.send(eval(script, "me", "parent", "child")...)
		synctest.Wait()
		p.connectLikeTCP().pipeline("exists parent")
		time.Sleep(time.Second)
		startProxy(t, s, Config{}).connect().want("+OK", "set", "parent", "next", "nx", "ex", "60")
		c.wantReplies(":0")
	})
}

// The script changes a key only because of another, which its trial run cannot foresee.
func TestScriptThatSteppedAsideChangesNothing(t *testing.T) {
	const script = `if redis.call("exists", KEYS[1]) == 1 and redis.call("get", KEYS[2]) == "last" then return redis.call("del", KEYS[1]) end`
	withDelay(t, 10*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		c.want("+OK", "set", "k", "v", "ex", "60")
		c.pipeline("set busy v ex 60", "del busy", "set busy v ex 60", "del busy", "set busy last ex 60")
		c.send("eval", script, "2", "k", "busy")
		c.pipeline("expire k 90")
		c.wantReplies("+OK", ":1", "+OK", ":1", "+OK", "-"+errOvertaken.Text, ":1")
		c.want(":90", "ttl", "k")
		c.want(":1", "eval", script, "2", "k", "busy")
	})
}
