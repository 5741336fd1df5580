package redisproxy

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
)

// The command arrives in time, but its proxy is cut off until the next holder has the key.
func TestLateCommandSparesTheNextHolder(t *testing.T) {
	for _, command := range []string{"del k", "del k other", "delifeq k v", "pexpire k 1", "expire k 900", "set k v xx px 100"} {
		for _, takenHere := range []bool{false, true} {
			for _, leaseLeft := range []time.Duration{5 * ms, 500 * ms} {
				withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
					late, next := p.connectLikeTCP(), startProxy(t, s, Config{}).connect()
					began := time.Now()
					map[bool]*redisConn{false: next, true: late}[takenHere].want("+OK", "set", "k", "v", "nx", "ex", "3")
					time.Sleep(3*time.Second - leaseLeft - time.Since(began))
					p.link.losing.Store(true)
					late.pipeline(command)
					time.Sleep(leaseLeft + ms)
					next.want("+OK", "set", "k", "v", "nx", "ex", "600")
					p.link.losing.Store(false)
					if takenHere && (command == "del k" || command == "delifeq k v") {
						late.wantReplies(":1") // the lost request for the old grant may have succeeded
					} else {
						late.wantReplies("-" + errOvertaken.Text)
					}
					next.want(":599", "eval", `return math.min(redis.call("ttl", KEYS[1]), 599)`, "1", "k")
				})
			}
		}
	}
}

// The next holder's acquire is ahead of the release in the same proxy's queue, and Redis would have refused it.
func TestLateCommandSparesAnEarlierAcquire(t *testing.T) {
	for name, test := range map[string]struct {
		takenHere, sharedConn bool
		poll, release, want   string
	}{
		"plain":                    {true, false, "set k w nx ex 600", "del k", "-" + errOvertaken.Text},
		"on one connection":        {true, true, "set k w nx ex 600", "del k", "-" + errOvertaken.Text},
		"taken elsewhere":          {false, false, "set k w nx ex 600", "del k", "-" + errOvertaken.Text},
		"the same value":           {true, true, "set k v nx ex 600", "delifeq k v", "-" + errOvertaken.Text},
		"the poller's own release": {true, false, "set k w nx ex 600", "delifeq k w", ":1"},
	} {
		t.Run(name, func(t *testing.T) {
			withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
				poller, late := p.connectLikeTCP(), p.connectLikeTCP()
				if test.sharedConn {
					late = poller
				}
				map[bool]*testProxy{false: startProxy(t, s, Config{}), true: p}[test.takenHere].connect().want("+OK", "set", "k", "v", "px", "500")
				p.link.losing.Store(true)
				p.connectLikeTCP().pipeline("exists k")
				synctest.Wait()
				poller.pipeline(test.poll)
				synctest.Wait()
				late.pipeline(test.release)
				time.Sleep(600 * ms)
				p.link.losing.Store(false)
				poller.wantReplies("+OK")
				late.wantReplies(test.want)
			})
		})
	}
}

// The release is not yet in the key's queue when the lock expires, or it was there before the lock was taken.
func TestLateCommandInAPipeline(t *testing.T) {
	t.Run("behind a backlog", func(t *testing.T) {
		withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			late, poller, n := p.connectLikeTCP(), p.connectLikeTCP(), 3*maxUnanswered
			late.want("+OK", "set", "k", "v", "px", "500")
			p.link.losing.Store(true)
			p.connectLikeTCP().pipeline("exists k")
			synctest.Wait()
			poller.pipeline("set k w nx ex 600")
			synctest.Wait()
			late.pipeline(append(numbered(n, "exists other%d"), "del k")...)
			time.Sleep(600 * ms)
			p.link.losing.Store(false)
			poller.wantReplies("+OK")
			late.wantReplies(append(repeated(n, ":0"), "-"+errOvertaken.Text)...)
		})
	})
	t.Run("behind its own acquire", func(t *testing.T) {
		withDelay(t, 20*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			c := p.connectLikeTCP()
			c.pipeline("set k v nx px 500", "exists k", "set k w nx ex 600", "del k")
			time.Sleep(10 * ms)
			p.link.losing.Store(true)
			time.Sleep(600 * ms)
			p.link.losing.Store(false)
			c.wantReplies("+OK", ":0", "+OK", "-"+errOvertaken.Text)
		})
	})
}

// The command names the value of the first lease that expired, which the third holder has too.
func TestLateCommandAfterTwoExpiries(t *testing.T) {
	now := time.Now()
	// A lease counts from its acquire, which may have waited, so its earliest end can precede the arrival.
	for _, until := range []time.Duration{-time.Second, -4 * time.Second} {
		tx := newTransaction(&request{conn: &conn{proxy: New(Config{}, nil)}, args: []string{"delifeq", "k", "v"}, turn: new(turn)})
		tx.arrived.at = now.Add(-3 * time.Second)
		tx.own.put(queueKey{}, 8, exactLease("v", now.Add(-2*time.Second)))
		tx.own.put(queueKey{}, 16, ownLease{"w", now.Add(until), now.Add(-time.Second)})
		tx.own.put(queueKey{}, 24, exactLease("v", now.Add(time.Minute)))
		if err := tx.checkAge(&step{entry: &entry{before: grant{token: 24, value: "v"}}, queue: new(keyQueue)}); err != errOvertaken {
			t.Errorf("a second lease that may end at %v: %v", until, err)
		}
	}
}

func exactLease(value string, end time.Time) ownLease { return ownLease{value, end, end} }

func TestLateCommandAfterAnUnansweredShortening(t *testing.T) {
	for name, c := range map[string]struct {
		shared        bool
		poll, release string
	}{
		"one connection": {true, "set k w nx ex 600", "del k"},
		"same value":     {false, "set k v nx ex 600", "delifeq k v"},
	} {
		t.Run(name, func(t *testing.T) {
			withDelay(t, 2*ms, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
				late, poller := p.connectLikeTCP(), p.connectLikeTCP()
				if c.shared {
					poller = late
				}
				late.want("+OK", "set", "k", "v", "ex", "60")
				p.link.latency.Store(int64(20 * time.Second)) // the response is lost
				late.pipeline("pexpire k 500")
				time.Sleep(10 * ms)
				p.link.losing.Store(true)
				p.link.latency.Store(int64(2 * ms))
				poller.pipeline(c.poll)
				synctest.Wait()
				late.pipeline(c.release)
				time.Sleep(600 * ms)
				p.link.losing.Store(false)
				late.receive()
				if taken, released := poller.receive(), late.receive(); taken != "+OK" {
					t.Fatalf("the acquire gets %q, and the release %q", taken, released)
				}
				poller.want(":1", "exists", "k")
			})
		})
	}
}

func TestGrantOfAnotherProxyCanBeReleased(t *testing.T) {
	t.Run("at once, from further away", func(t *testing.T) {
		withDelay(t, 50*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			startProxy(t, s, Config{}).connect().want("+OK", "set", "k", "v", "ex", "600")
			p.connect().want(":1", "del", "k")
		})
	})
	t.Run("in a failover", func(t *testing.T) {
		inBubble(t, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			startProxy(t, s, Config{}).connect().want("+OK", "set", "k", "v", "ex", "600")
			time.Sleep(100 * ms)
			c := p.connect()
			failOver(s, 1500*ms, func() { c.send("del", "k") })
			c.wantReplies(":1")
		})
	})
}

func TestGrantOfUncertainAge(t *testing.T) {
	arrived := time.Now()
	for name, test := range map[string]struct {
		lateBy, roundTrip time.Duration // a round trip of 0 stands for a node that reports no age
		ownLeaseLeft      time.Duration
		want              error
	}{
		"within the round trip":        {10 * ms, 10 * ms, 0, nil},
		"after it":                     {11 * ms, 10 * ms, 0, errOvertaken},
		"within a slow round trip":     {maxAgeError + 1, time.Second, 0, errOvertaken},
		"after the own grant's lease":  {5 * ms, 10 * ms, 5 * ms, errOvertaken},
		"within the own grant's lease": {5 * ms, 10 * ms, time.Minute, nil},
		"no age, answered at once":     {maxAgeError, 0, 0, nil},
		"no age, answered late":        {maxAgeError + 1, 0, 0, errOvertaken},
	} {
		tx := newTransaction(&request{conn: &conn{proxy: New(Config{}, nil)}, arrived: moment{at: arrived}, turn: new(turn)})
		tx.hasReadAgain = test.roundTrip > 0
		tx.own.put(queueKey{}, 0, exactLease("", arrived.Add(test.ownLeaseLeft)))
		g := grant{token: 8, madeBy: arrived.Add(test.lateBy), hasAge: test.roundTrip > 0, roundTrip: test.roundTrip}
		if err := tx.checkAge(&step{entry: &entry{before: g}, queue: new(keyQueue)}); err != test.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The lease lasts longer than the proxy can be sure of, and is running when the release arrives.
func TestLateCommandInALeaseOfUncertainEnd(t *testing.T) {
	// Each leaves a lease that ends in about 150 ms, and a link that loses requests.
	for name, prepare := range map[string]func(*testProxy){
		"a shortening that comes too late": func(p *testProxy) {
			p.connect().want("+OK", "set", "k", "v", "px", "500")
			p.link.losing.Store(true)
			p.connectLikeTCP().pipeline("pexpire k 100")
			time.Sleep(350 * ms)
		},
		"a shortening that is lost": func(p *testProxy) {
			p.connect().want("+OK", "set", "k", "v", "px", "5000")
			p.link.losing.Store(true)
			p.connectLikeTCP().pipeline("pexpire k 100")
			time.Sleep(4850 * ms)
		},
		"a slow acquire": func(p *testProxy) {
			c := p.connectLikeTCP()
			p.link.stall.Store(int64(500 * ms))
			c.want("+OK", "set", "k", "v", "ex", "60")
			time.Sleep(time.Minute - 150*ms)
			c.want(":1", "exists", "k")
			p.link.losing.Store(true)
			p.connectLikeTCP().pipeline("exists k")
			synctest.Wait()
		},
		"an unanswered extension": func(p *testProxy) {
			p.connect().want("+OK", "set", "k", "v", "px", "200")
			p.link.latency.Store(int64(20 * time.Second))
			p.connectLikeTCP().pipeline("pexpire k 5000")
			time.Sleep(10 * ms)
			p.link.losing.Store(true)
			p.link.latency.Store(int64(2 * ms))
			time.Sleep(4840 * ms)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
				prepare(p)
				wantLateDelRefused(t, s, p)
			})
		})
	}
}

// wantLateDelRefused sends an acquire and a plain DEL while k is held and the link loses requests. The
// link recovers after k has expired.
func wantLateDelRefused(t *testing.T, s *holdfasttest.Server, p *testProxy) {
	t.Helper()
	c := p.connectLikeTCP()
	c.pipeline("set k w nx ex 600", "del k")
	synctest.Wait()
	wantHolders(t, s, "k", 1)
	time.Sleep(600 * ms)
	p.link.losing.Store(false)
	c.wantReplies("+OK", "-"+errOvertaken.Text)
	c.want(":1", "exists", "k")
	c.want(":1", "del", "k")
}

func TestRefusedShorteningLeavesNoLease(t *testing.T) {
	withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
		c := p.connectLikeTCP()
		c.want("+OK", "set", "k", "v", "ex", "60")
		startProxy(t, s, Config{}).connect().want(":1", "del", "k")
		c.want(":0", "pexpire", "k", "100")
		time.Sleep(200 * ms)
		c.pipeline("set k v nx ex 60", "del k")
		c.wantReplies("+OK", ":1")
	})
}

// A lease that the proxy wrongly takes for an expired one would make these releases fail.
func TestReleaseAfterAnExtensionWithoutEffect(t *testing.T) {
	for extension, prepare := range map[string]func(c, other *redisConn){
		"above the maximum": func(c, _ *redisConn) {
			c.want("+OK", "set", "k", "v", "px", "200")
			c.want("-REFUSED", "pexpire", "k", "4000000000")
		},
		"to the default TTL": func(c, other *redisConn) {
			other.want("+OK", "set", "k", "v", "ex", "600")
			time.Sleep(100 * ms)
			c.want("+OK", "set", "k", "v", "xx")
			other.want(":1", "del", "k")
		},
	} {
		for name, release := range map[string]func(c, other *redisConn){
			"pipeline": func(c, _ *redisConn) {
				c.pipeline("set k w nx ex 60", "del k")
				c.wantReplies("+OK", ":1")
			},
			"taken elsewhere": func(c, other *redisConn) {
				other.want("+OK", "set", "k", "w", "nx", "ex", "60")
				c.want(":1", "delifeq", "k", "w")
			},
		} {
			t.Run(extension+", "+name, func(t *testing.T) {
				withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
					p.cfg.DefaultTTL = 5 * time.Second
					c, other := p.connectLikeTCP(), startProxy(t, s, Config{}).connect()
					prepare(c, other)
					time.Sleep(10 * time.Second)
					release(c, other)
				})
			})
		}
	}
}

// The read is slow, so a shortening is sent as an extension, which leaves the longer lease.
func TestLateCommandAfterAnExtensionWithoutEffect(t *testing.T) {
	for _, takenHere := range []bool{false, true} {
		withDelay(t, 2*ms, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
			c, other := p.connectLikeTCP(), startProxy(t, s, Config{}).connect()
			map[bool]*redisConn{false: other, true: c}[takenHere].want("+OK", "set", "k", "v", "px", "50")
			other.want(":1", "pexpire", "k", "10000")
			end := time.Now().Add(10 * time.Second)
			time.Sleep(100 * ms)
			p.link.stall.Store(int64(500 * ms))
			c.want(":1", "pexpire", "k", "9000")
			time.Sleep(time.Until(end) - 150*ms)
			p.link.losing.Store(true)
			p.connectLikeTCP().pipeline("exists k")
			synctest.Wait()
			wantLateDelRefused(t, s, p)
		})
	}
}

// The cluster reports a TTL in whole milliseconds.
func TestLateCommandAtTheEndOfALeaseThatWasRead(t *testing.T) {
	const us = time.Microsecond
	for name, test := range map[string]struct{ readAt, lead, stall time.Duration }{
		"the acquire succeeds just after the end": {100 * ms, 100 * ms, 100*ms + 50*us},
		"the release arrives just before it":      {100*ms + 200*us, 300 * us, 100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			withDelay(t, 0, func(t *testing.T, s *holdfasttest.Server, p *testProxy) {
				p.cfg.DefaultTTL = 5 * time.Second
				late, poller := p.connectLikeTCP(), p.connectLikeTCP()
				late.want(":0", "exists", "k")
				startProxy(t, s, Config{}).connect().want("+OK", "set", "k", "v", "ex", "10")
				end := time.Now().Add(10 * time.Second)
				time.Sleep(test.readAt)
				p.link.latency.Store(int64(100 * us))
				late.pipeline("exists k", "get k", "set k v xx") // they share a read
				late.wantReplies(":1", "$v", "+OK")
				p.link.latency.Store(0)
				time.Sleep(time.Until(end) - test.lead)
				p.link.stall.Store(int64(test.stall))
				poller.pipeline("set k w nx ex 600")
				synctest.Wait()
				late.pipeline("del k")
				poller.wantReplies("+OK")
				late.wantReplies("-" + errOvertaken.Text)
			})
		})
	}
}
