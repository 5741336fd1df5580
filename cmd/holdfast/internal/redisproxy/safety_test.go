package redisproxy

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// failOver loses the responses to whatever send has caused, with the node that served it.
func failOver(s *holdfasttest.Server, outage time.Duration, send func()) {
	s.SetDelay(time.Hour)
	send()
	time.Sleep(outage)
	s.KillActive()
	s.SetDelay(0)
}

func wantHolders(t *testing.T, s *holdfasttest.Server, key string, want int) {
	t.Helper()
	if got := s.Holders("redis/0/" + key); len(got) != want {
		t.Errorf("%s has the holders %v, want %d", key, got, want)
	}
}

// The client gets the grant whose response was lost, and the whole TTL from the reply on.
func TestAcquireInDoubt(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		failOver(s, 900*time.Millisecond, func() {
			c.send("set", "k", "v", "nx", "px", "3000")
			time.Sleep(50 * time.Millisecond)
			wantHolders(t, s, "k", 1)
		})
		wantReply(t, "SET", c.receive(), "+OK")
		c.wantTTL("k", 3000)
	})
}

func TestReleaseInDoubtSparesTheNextHolder(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		p.connect().want("+OK", "set", "k", "v", "px", "60000")
		next := startProxy(t, s, Config{}).connect()
		done := make(chan struct{})
		reply := p.interrupted(func() {
			s.SetDelay(time.Hour)
			go failOver(s, 100*time.Millisecond, func() {
				defer close(done)
				time.Sleep(50 * time.Millisecond)
				next.send("set", "k", "v", "nx", "px", "60000")
			})
		}, "del", "k")
		<-done
		wantReply(t, "DEL", reply, ":1")
		wantReply(t, "the next SET", next.receive(), "+OK")
		wantHolders(t, s, "k", 1)
	})
}

// The grant that a command has read is replaced by one with the same value.
func TestNewerGrantIsNotChanged(t *testing.T) {
	for _, test := range []struct {
		want string
		args []string
	}{
		{":0", []string{"del", "k"}},
		{":0", []string{"del", "k", "free"}},
		{":0", []string{"delifeq", "k", "v"}},
		{":0", []string{"pexpire", "k", "1"}},
		{":0", []string{"pexpire", "k", "90000"}},
		{"nil", []string{"set", "k", "v", "xx", "px", "90000"}},
		{"-NOPERM", []string{"eval", `redis.call("get", "k") return redis.call("set", "k", "v", "px", 90000)`, "0"}},
		{":0", []string{"eval", releaseScript, "1", "k", "v"}},
		{":0", []string{"eval", `redis.call("get", "other") return redis.call("del", "k")`, "0", "v"}},
		{":0", []string{"eval", extendScript, "1", "k", "v", "90000"}},
		{"nil", []string{"eval", obtainScript, "1", "k", "v", "90000"}},
	} {
		inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			c := startProxy(t, s, Config{}).connect()
			c.want("+OK", "set", "k", "v", "px", "5000")
			c.want("+OK", "set", "other", "v", "px", "5000")
			time.Sleep(ms)
			wantReply(t, test.args[0], p.interrupted(func() {
				s.Expire("redis/0/k")
				c.want("+OK", "set", "k", "v", "nx", "px", "60000")
			}, test.args...), test.want)
			c.wantTTL("k", 60000)
		})
	}
}

func TestLeaseExpiresBeforeTheExtensionArrives(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		p.connect().want("+OK", "set", "k", "v", "px", "1000")
		wantReply(t, "extend", p.interrupted(func() { time.Sleep(2 * time.Second) }, "eval", extendScript, "1", "k", "v", "5000"), ":0")
		wantHolders(t, s, "k", 0)
	})
}

func TestExpiredLeaseIsNeverReported(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		s.SetDelay(300 * time.Millisecond)
		c.want("-expired before", "set", "k", "v", "nx", "px", "200")
		s.SetDelay(0)
		c.want("+OK", "set", "held", "v", "px", "500")
		s.SetDelay(300 * time.Millisecond)
		c.want("-expired before", "pexpire", "held", "250")
	})
}

// The first key's lease has been running while the others were taken.
func TestSlowCommitRenewsItsLeases(t *testing.T) {
	withDelay(t, 300*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "eval", obtainScript, "2", "a", "b", "v", "4000")
		p.link.latency.Store(0)
		c.wantTTL("a", 4000-300) // less the response to the renewal
	})
}

func TestFailedScriptReleasesWhatItTook(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		wantReply(t, "conflict", p.interrupted(func() { c.want("+OK", "set", "b", "other", "px", "5000") }, "eval", obtainScript, "2", "a", "b", "v", "5000"), "nil")
		c.want("*2 nil $other", "mget", "a", "b")
		const takeA = `redis.call("set", "a", "v", "px", 5000) `
		c.want("-lease", "eval", takeA+`redis.call("set", "c", "v", "ex", 200000)`, "0")
		c.want("-broken", "eval", takeA+`error("broken")`, "0")
		c.want("-refused", "eval", takeA+`return redis.error_reply("refused")`, "0")
		c.want("-needs an expiry", "eval", takeA+`redis.call("set", "c", "v")`, "0")
		c.want(":0", "exists", "a", "c")
		c.want("-"+resp.CodeRefused, "eval", `redis.call("del", "b") return redis.error_reply("X gone")`, "0")
		c.want("$other", "get", "b")
	})
}

// Each of two scripts takes its key only if the other's is free.
func TestKeyThatWasOnlyReadIsVerified(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		const script = `if redis.call("exists", KEYS[2]) == 0 then return redis.call("set", KEYS[1], "v", "nx", "px", 5000) end`
		c := p.connect()
		wantReply(t, "the slower script", p.interrupted(func() { c.want("+OK", "eval", script, "2", "b", "a") }, "eval", script, "2", "a", "b"), "nil")
		wantHolders(t, s, "a", 0)
	})
}

func TestOnlyUnansweredGrantsAreReleased(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "answered", "v", "px", "60000")
		c.send("set", "unread", "v", "px", "60000")
		time.Sleep(time.Second)
		wantHolders(t, s, "unread", 1)
		c.Close()
		time.Sleep(time.Second)
		wantHolders(t, s, "unread", 0)
		wantHolders(t, s, "answered", 1)
	})
}

func TestShorteningInDoubtLimitsExtensions(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "k", "v", "ex", "1000")
		c.want(":1", "expire", "k", "500")
		c.want(":1", "expire", "k", "1000")
		wantReply(t, "EXPIRE", p.interrupted(func() {
			s.SetDelay(time.Hour)
			time.AfterFunc(1500*time.Millisecond, func() { s.SetDelay(0) })
		}, "expire", "k", "200"), ":1")
		c.want("-may still shorten", "expire", "k", "1000")
		c.want(":1", "expire", "k", "200")
		time.Sleep(2*memoryPeriod + time.Second)
		c.want(":1", "expire", "k", "1000")
	})
}

// An extension that is not shorter than what it read must not undo a longer one.
func TestExtensionIsAtLeastUnlessItShortens(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "k", "v", "px", "5000")
		wantReply(t, "PEXPIRE", p.interrupted(func() { c.want(":1", "pexpire", "k", "60000") }, "pexpire", "k", "5000"), ":1")
		c.wantTTL("k", 60000)
		c.want(":1", "pexpire", "k", "1000")
		c.wantTTL("k", 1000)
	})
}

func TestSeveralProxies(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		a, b := p.connect(), startProxy(t, s, Config{}).connect()
		a.want("+OK", "set", "k", "v", "nx", "px", "1000")
		b.want("nil", "set", "k", "w", "nx", "px", "1000")
		b.want(":1", "eval", extendScript, "1", "k", "v", "60000")
		time.Sleep(5 * time.Second) // past the lease that the first proxy knows of
		a.want(":1", "eval", extendScript, "1", "k", "v", "90000")
		a.want(":1", "eval", releaseScript, "1", "k", "v")
		a.want("+OK", "set", "k", "\xff", "nx", "px", "60000")
		p.cluster.client.Close()
		startProxy(t, s, Config{}).connect().want(":1", "eval", releaseScript, "1", "k", "\xff")
	})
}

func TestNativeLocksAreOutOfReach(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c, native := p.connect(), s.Client()
		for key, opts := range map[string][]client.AcquireOption{
			"k":                 {client.WithValue("v")},
			"redis/0/plain":     nil,
			"redis/0/shared":    {client.WithValue("v"), client.Shared()},
			"redis/0/semaphore": {client.WithValue("v"), client.WithSlots(2)},
		} {
			if _, err := native.TryAcquire(t.Context(), key, opts...); err != nil {
				t.Fatal(err)
			}
		}
		c.want(":0", "del", "k")
		for _, key := range []string{"plain", "shared", "semaphore"} {
			c.want("nil", "set", key, "v", "nx", "px", "1000")
			c.want(":0", "eval", releaseScript, "1", key, "v")
			c.want("-NOPERM", "del", key)
			c.want("-NOPERM", "delifeq", key, foreignGrant.value)
			c.want("-NOPERM", "pexpire", key, "1")
			c.want(":-1", "pttl", key)
			wantHolders(t, s, key, 1)
		}
		c.want("+OK", "set", "ours", "v", "px", "1000")
		if _, err := native.TryAcquire(t.Context(), "redis/0/ours"); !errors.Is(err, client.ErrNotAcquired) {
			t.Error(err)
		}
	})
}

// An outage must not look like a key that is taken or free, even to a script that ignores errors.
func TestOutageIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := holdfasttest.New(t)
		c := startProxy(t, s, Config{}).connect()
		s.SetDelay(time.Hour)
		c.want("-UNAVAILABLE holdfast:", "set", "k", "v", "nx", "px", "60000")
		c.want("-UNAVAILABLE holdfast:", "get", "k")
		c.want("-UNAVAILABLE holdfast:", "eval", `redis.pcall("del", "k") return 1`, "0")
		c.want("+PONG", "ping")
	})
}

// A client repeats its acquire, or looks for its value, while the first try is still unanswered. The
// first try must then not release the grant. Another client's failed acquire does not keep it.
func TestAdoptedGrantIsNotWithdrawn(t *testing.T) {
	for _, test := range []struct {
		want    string
		args    []string
		holders int
	}{
		{"+OK", []string{"eval", obtainScript, "1", "k", "v", "60000"}, 1},
		{":1", []string{"eval", `return redis.call("get", KEYS[1]) == ARGV[1]`, "1", "k", "v"}, 1},
		{"$v", []string{"get", "k"}, 1},
		{"*2 nil $v", []string{"mget", "free", "k"}, 1},
		{"nil", []string{"eval", obtainScript, "1", "k", "other", "60000"}, 0},
		{"nil", []string{"set", "k", "v", "nx", "px", "60000"}, 0},
	} {
		inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			for _, second := range []*testProxy{startProxy(t, s, Config{}), p} {
				first := p.connect()
				first.send("set", "k", "v", "nx", "px", "60000")
				time.Sleep(time.Second)
				second.connect().want(test.want, test.args...)
				first.Close()
				time.Sleep(time.Second)
				wantHolders(t, s, "k", test.holders)
				p.connect().do("del", "k")
			}
		})
	}
}

func TestReadsDoNotKeepALockAlive(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "k", "v", "px", "50")
		for began := time.Now(); c.do("get", "k") != "nil"; time.Sleep(300 * time.Microsecond) {
			if time.Since(began) > 55*time.Millisecond {
				t.Fatal("the lock has outlived its TTL")
			}
		}
	})
}

// Another proxy may release a lock, so memory for it would last for its whole TTL.
func TestProxyKeepsNoLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProxy(t, holdfasttest.New(t), Config{})
		p.connect().want("+OK", "set", "k", "v", "px", "60000")
		if held := p.cluster.client.Status().Held; held != 0 {
			t.Errorf("the client tracks %d locks", held)
		}
	})
}
