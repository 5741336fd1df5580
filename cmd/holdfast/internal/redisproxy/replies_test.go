package redisproxy

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/internal/test/harness"
)

func TestClientThatLeaves(t *testing.T) {
	for _, queued := range []int{0, 10, 5 * maxUnanswered} {
		withDelay(t, 500*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			c := p.connectLikeTCP()
			c.want("+OK", "set", "released", "v", "ex", "600")
			c.want("+OK", "set", "kept", "v", "ex", "600")
			c.pipeline(slices.Concat([]string{"set k v nx ex 600", "set brief v nx ex 4"}, numbered(queued, "set k%d v nx ex 600"), []string{"del released"})...)
			time.Sleep(200 * ms)
			c.Close()
			time.Sleep(2 * time.Second)
			wantHolders(t, s, "brief", 0)
			time.Sleep(10 * time.Second)
			for _, key := range append(numbered(queued, "k%d"), "k", "released") {
				wantHolders(t, s, key, 0)
			}
			wantHolders(t, s, "kept", 1)
		})
	}
}

// A grant that would need a renewal cannot be used to find out whether the client is still there.
func TestSlowRepliesToAHalfClosedClient(t *testing.T) {
	withDelay(t, 300*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		c.pipeline("set first v nx px 2000", "set brief v nx px 400", "set k v nx ex 60", "ping")
		c.Conn.(*fakeTCP).CloseWrite()
		c.wantReplies("-" + errTooSlow.Text)
		c.receive()
		c.wantReplies("+OK", "+PONG", "closed")
		wantHolders(t, s, "first", 0)
		wantHolders(t, s, "k", 1)
	})
}

// With real sockets, a closed connection and one that is closed only for writing look alike at first.
func TestEndOfInput(t *testing.T) {
	s := holdfasttest.New(t)
	p := startProxy(t, s, Config{})
	closed := p.serveConn(socketPair(t))
	first := p.lastConn
	halfClosed := p.serveConn(socketPair(t))
	s.SetDelay(time.Hour)
	closed.pipeline("set gone v nx ex 600")
	halfClosed.pipeline("set k v nx ex 600", "ping")
	closed.Close()
	halfClosed.Conn.(*net.TCPConn).CloseWrite()
	harness.Poll(t, "both grants", func() bool { return len(s.Holders("redis/0/gone"))+len(s.Holders("redis/0/k")) == 2 })
	harness.Poll(t, "the end of both inputs", func() bool { return first.inputEnded.Load() && p.lastConn.inputEnded.Load() })
	s.SetDelay(0)
	halfClosed.wantReplies("+OK", "+PONG", "closed")
	harness.Poll(t, "the release", func() bool { return len(s.Holders("redis/0/gone")) == 0 })
	wantHolders(t, s, "k", 1)
}

// A reply can wait for earlier ones, and its lease runs meanwhile.
func TestLeaseBehindASlowCommand(t *testing.T) {
	withDelay(t, 100*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		p.connectLikeTCP().pipeline(slices.Repeat([]string{"set busy v ex 60", "del busy"}, 7)...)
		synctest.Wait()
		c.pipeline("exists busy", "set brief v nx ex 1", "set long v nx ex 10", "set done v nx ex 10", "del done", "set cut v nx ex 10", "expire cut 5")
		c.wantReplies(":0", "-"+errExpiredInFlight.Text, "+OK", "+OK", ":1", "+OK", ":1")
		p.link.latency.Store(0)
		c.wantTTL("long", 10000)
		c.wantTTL("cut", 5000)
		c.want(":0", "exists", "brief", "done")
	})
}

// A later command has a later deadline, which its renewal must not impose on the replies before it.
func TestRenewalDoesNotDelayEarlierReplies(t *testing.T) {
	withDelay(t, 10*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c, began := p.connectLikeTCP(), time.Now()
		p.connectLikeTCP().pipeline(slices.Repeat([]string{"set busy v ex 60", "del busy"}, 200)...)
		synctest.Wait()
		c.pipeline("exists busy")
		time.Sleep(3 * time.Second)
		c.pipeline("set k v nx ex 5")
		time.Sleep(100 * ms)
		p.link.losing.Store(true)
		c.wantReplies("-" + resp.CodeUnavailable)
		wantWithin(t, began, 4800*ms)
		c.wantReplies("-" + resp.CodeUnavailable)
	})
}

// The first command times out in an overloaded queue. The leases behind it each have their own deadline.
func TestRenewalsHaveTheirOwnDeadlines(t *testing.T) {
	for outage, want := range map[bool]string{false: "+OK", true: "-" + resp.CodeUnavailable} {
		withDelay(t, 20*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
			c := p.connectLikeTCP()
			p.connectLikeTCP().pipeline(slices.Repeat([]string{"set busy v ex 60", "del busy"}, 200)...)
			synctest.Wait()
			began := time.Now()
			c.pipeline("exists busy", "set early v nx ex 10", "exists other")
			time.Sleep(2 * time.Second)
			c.pipeline("set late v nx ex 10")
			time.Sleep(100 * ms)
			p.link.losing.Store(outage)
			c.wantReplies("-"+resp.CodeUnavailable, "-"+resp.CodeUnavailable, ":0")
			wantWithin(t, began, 4800*ms)
			c.wantReplies(want)
			wantWithin(t, began, 6800*ms)
		})
	}
}

func TestShorterLeaseThatHasEndedIsNotReported(t *testing.T) {
	withDelay(t, 300*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "k", "v", "ex", "60")
		c.want("-"+errExpiredInFlight.Text, "pexpire", "k", "200")
	})
}

func TestNothingRunsAfterMulti(t *testing.T) {
	withDelay(t, 0, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.want("+OK", "set", "k", "v", "ex", "60")
		for end, want := range map[string]string{"exec": "-EXECABORT", "discard": "+OK"} {
			c.want("+OK", "multi")
			c.want("-"+resp.CodeRefused, "del", "k")
			c.want("-"+resp.CodeRefused, "eval", releaseScript, "1", "k", "v")
			c.want(want, end)
			c.want("$v", "get", "k")
		}
	})
}

func TestExpiryAtATime(t *testing.T) {
	withDelay(t, 0, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c, now := p.connect(), time.Now()
		c.want("+OK", "set", "k", "v", "nx", "pxat", fmt.Sprint(now.UnixMilli()+5000))
		c.wantTTL("k", 5000)
		c.want(":1", "pexpireat", "k", fmt.Sprint(now.UnixMilli()+9000))
		c.wantTTL("k", 9000)
		c.want(":1", "expireat", "k", strconv.FormatInt(now.Unix()+3, 10))
		c.wantTTL("k", int((now.Unix()+3)*1000-now.UnixMilli()))
		c.want("+OK", "set", "k", "v", "xx", "exat", strconv.FormatInt(now.Unix()+60, 10))
		c.want(":60", "ttl", "k")
	})
}

func TestLongPipelineOfShortLeases(t *testing.T) {
	withDelay(t, 30*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		c.pipeline(numbered(3*maxUnanswered, "set k%d v nx px 200")...)
		c.wantReplies(repeated(3*maxUnanswered, "+OK")...)
	})
}
