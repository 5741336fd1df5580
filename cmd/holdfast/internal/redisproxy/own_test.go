package redisproxy

import (
	"strings"
	"testing"
	"time"

	"holdfast/client/holdfasttest"
)

func TestOwnGrantIsChangedInOneRequest(t *testing.T) {
	withDelay(t, 10*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		for _, command := range [][]string{
			{"set", "k", "v", "nx", "ex", "60"}, {"eval", extendScript, "1", "k", "v", "90000"}, {"expire", "k", "30"},
			{"eval", obtainScript, "1", "k", "v", "60000"}, {"set", "k", "v", "xx", "ex", "80"}, {"eval", releaseScript, "1", "k", "v"},
			{"set", "k", "w", "nx", "ex", "60"}, {"del", "k"},
		} {
			began := time.Now()
			if reply := c.do(command...); reply != "+OK" && reply != ":1" {
				t.Errorf("%q: %s", command, reply)
			}
			wantWithin(t, began, 10*ms)
		}
		if n := len(p.own.byKey); n != 0 {
			t.Errorf("%d released grants are remembered", n)
		}
	})
}

// Another proxy has changed the key since this one took it. The replies are those of Redis.
func TestOutdatedOwnGrant(t *testing.T) {
	const addScript = `return redis.call("pexpire", KEYS[1], redis.call("pttl", KEYS[1]) + 10000)`
	for _, test := range []struct {
		elsewhere []string
		command   []string
		want, ttl string
	}{
		{[]string{"del k"}, []string{"del", "k"}, ":0", ":-2"},
		{[]string{"del k"}, []string{"expire", "k", "90"}, ":0", ":-2"},
		{[]string{"del k"}, []string{"set", "k", "w", "ex", "90"}, "+OK", ":90"},
		{[]string{"del k"}, []string{"set", "k", "v", "nx", "ex", "90"}, "+OK", ":90"},
		{[]string{"del k", "set k w ex 30"}, []string{"del", "k"}, ":1", ":-2"},
		{[]string{"del k", "set k w ex 30"}, []string{"delifeq", "k", "v"}, ":0", ":30"},
		{[]string{"del k", "set k w ex 30"}, []string{"delifeq", "k", "w"}, ":1", ":-2"},
		{[]string{"del k", "set k v ex 30"}, []string{"eval", extendScript, "1", "k", "v", "90000"}, ":1", ":90"},
		{[]string{"expire k 600"}, []string{"eval", addScript, "1", "k"}, ":1", ":610"},
		{[]string{"expire k 5"}, []string{"expire", "k", "30"}, ":1", ":30"},
	} {
		withDelay(t, 10*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			c, other := p.connect(), startProxy(t, s, Config{}).connect()
			c.want("+OK", "set", "k", "v", "ex", "60")
			time.Sleep(ms)
			for _, command := range test.elsewhere {
				other.do(strings.Fields(command)...)
			}
			c.want(test.want, test.command...)
			c.want(test.ttl, "ttl", "k")
		})
	}
}

// "Not held" after an unanswered release does not show whether the remembered grant was the current one.
func TestOutdatedOwnGrantInAFailover(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c, other := p.connect(), startProxy(t, s, Config{}).connect()
		c.want("+OK", "set", "k", "v", "ex", "60")
		other.want(":1", "del", "k")
		other.want("+OK", "set", "k", "v", "ex", "60")
		time.Sleep(time.Second)
		failOver(s, 100*ms, func() { c.send("del", "k") })
		c.wantReplies(":1")
		wantHolders(t, s, "k", 0)
	})
}

func TestOwnGrantsAreLimited(t *testing.T) {
	o := &New(Config{}, nil).own
	running := queueKey{key: "running"}
	o.put(running, 1, exactLease("v", time.Now().Add(time.Hour)))
	const last = 10 * maxOwnGrants
	for i := range int64(last + 1) {
		o.put(queueKey{db: i}, 1, exactLease("v", time.Now()))
	}
	if o.lookup(running).token == 0 {
		t.Error("expired leases have displaced a running one")
	}
	if n := len(o.byKey); n != maxOwnGrants || o.lookup(queueKey{db: last}).token == 0 {
		t.Errorf("%d grants are remembered, or not the last", n)
	}
}
