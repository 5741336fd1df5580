package redisproxy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
)

// model is what Redis does with keys that do not expire. It maps keys to values.
type model map[string]string

// randomCommand applies a command on keys to m, and returns it with its reply.
func (m model) randomCommand(r *rand.Rand, keys []string) (command []string, reply string) {
	const takeOneScript = `for i, k in ipairs(KEYS) do if redis.call("set", k, ARGV[1], "nx", "ex", 600) then return i end end return 0`
	value, values, held, own := fmt.Sprint("v", r.IntN(3)), "", 0, 0
	for _, key := range keys {
		if m[key] == "" {
			values += " nil"
		} else if held, values = held+1, values+" $"+m[key]; m[key] == value {
			own++
		}
	}
	switch r.IntN(7) {
	case 0:
		if held > 0 {
			return eval(takeAllScript, value, keys...), ":0"
		}
		for _, key := range keys {
			m[key] = value
		}
		return eval(takeAllScript, value, keys...), ":1"
	case 1:
		return eval(extendAllScript, value, keys...), fmt.Sprint(":", own/len(keys))
	case 2:
		maps.DeleteFunc(m, func(key, v string) bool { return v == value && slices.Contains(keys, key) })
		return eval(releaseAllScript, value, keys...), ":1"
	case 3:
		maps.DeleteFunc(m, func(key, _ string) bool { return slices.Contains(keys, key) })
		return append([]string{"del"}, keys...), fmt.Sprint(":", held)
	case 4:
		return append([]string{"exists"}, keys...), fmt.Sprint(":", held)
	case 5:
		return append([]string{"mget"}, keys...), fmt.Sprint("*", len(keys), values)
	}
	i := slices.IndexFunc(keys, func(key string) bool { return m[key] == "" })
	if i >= 0 {
		m[keys[i]] = value
	}
	return eval(takeOneScript, value, keys...), fmt.Sprint(":", i+1)
}

// However commands read ahead and step aside, the replies are those of one command after the other.
func TestPipelinesOnSeveralKeysLikeTheModel(t *testing.T) {
	for seed := range uint64(40) {
		withDelay(t, 2*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
			r, m := rand.New(rand.NewPCG(seed, 0)), model{}
			conns, keys := make([]*redisConn, 1+r.IntN(5)), numbered(3+r.IntN(12), "k%d")
			for i := range conns {
				conns[i] = p.connectLikeTCP()
			}
			var checks []func()
			for i := range 120 {
				r.Shuffle(len(keys), func(a, b int) { keys[a], keys[b] = keys[b], keys[a] })
				command, want := m.randomCommand(r, keys[:1+r.IntN(1+r.IntN(len(keys)))])
				c := conns[r.IntN(len(conns))]
				c.send(command...)
				synctest.Wait()
				checks = append(checks, func() { wantReply(t, fmt.Sprintf("seed %d, command %d", seed, i), c.receive(), want) })
				if r.IntN(8) == 0 {
					time.Sleep(time.Duration(r.IntN(6000)) * time.Microsecond)
				}
			}
			for _, check := range checks {
				check()
			}
		})
	}
}
