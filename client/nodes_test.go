package client

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// enableNodeList makes the nodes push the cluster's node list, with prefix before each host name.
func (h *harness) enableNodeList(prefix string) {
	var list []string
	for _, s := range h.nodes {
		s.Instance = "i" + s.Node
		list = append(list, s.Node+"="+prefix+s.Node+":7620#"+s.Instance)
	}
	for _, s := range h.nodes {
		s.Nodes = strings.Join(list, " ")
	}
}

// activeFailures are ways in which n1 fails. In each, n2 takes over once the failure is detected.
var activeFailures = map[string]func(h *harness){
	"crash": func(h *harness) {
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		h.promoteWithoutFirst(1)
	},
	"silence": func(h *harness) {
		h.net.SetMode("n1:7620", fakeserver.Unresponsive)
		h.nodes[0].Vanish()
		time.Sleep(time.Second)
		h.promoteWithoutFirst(1)
	},
}

// promoteWithoutFirst makes node i active and tells all nodes but n1.
func (h *harness) promoteWithoutFirst(i int) {
	for _, s := range h.nodes[1:] {
		s.SetRole(wire.RoleStandby, h.addrs()[i], h.nodes[i].Node)
	}
	h.nodes[i].SetRole(wire.RoleActive, "", "")
}

func TestNodeReturnsAtNewAddress(t *testing.T) {
	for _, old := range []fakeserver.Mode{fakeserver.Refusing, fakeserver.Dropping} {
		inBubble(t, 3, func(h *harness) {
			h.dial()
			l := h.acquire("jobs", WithLease(3*time.Second), WithAutoExtend())
			h.net.SetMode("n1:7620", old)
			h.nodes[0].CutAll()
			h.promoteWithoutFirst(1)
			time.Sleep(10 * time.Second)

			h.net.Add("new:7620", h.nodes[0])
			h.nodes[1].Demote("new:7620", "n1")
			h.nodes[2].Demote("new:7620", "n1")
			time.Sleep(10 * time.Second)
			h.release(l)
		})
	}
}

func TestSingleAddressClientSurvivesNodeFailure(t *testing.T) {
	for name, fail := range activeFailures {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, func(h *harness) {
				h.enableNodeList("")
				h.client = h.newClient([]string{"n1"})
				l := h.acquire("jobs", WithLease(3*time.Second), WithAutoExtend())
				time.Sleep(time.Minute - time.Millisecond) // just before an extension
				if dials := h.countDials("n2:7620"); dials > 0 {
					h.Errorf("n2 was dialled %d times while n1 served", dials)
				}
				fail(h)
				time.Sleep(time.Minute)
				h.release(l)
			})
		})
	}
}

// A dead member stays in the list, and its address may be reused.
func TestForeignServerAtReportedAddressIsNotUsed(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		stranger := fakeserver.New("n3")
		stranger.Instance = "other"
		h.nodes = append(h.nodes, stranger)
		h.net.Add("n3:7620", stranger)
		h.client = h.newClient([]string{"n1"})
		h.acquire("jobs")
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		if requests := stranger.Requests(); len(requests) > 0 || len(stranger.Conns()) == 0 {
			h.Errorf("the stranger got %v on %d connections", requests, len(stranger.Conns()))
		}
	})
}

// The process at n2's address is not the one that was reported.
func TestNewProcessAtReportedAddress(t *testing.T) {
	for name, c := range map[string]struct {
		reported, found string // cluster IDs
		accepted        bool
	}{
		"the same cluster": {"ours", "ours", true},
		"another cluster":  {"ours", "theirs", false},
		"none found":       {"ours", "", false},
		"none reported":    {"", "theirs", false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(h *harness) {
				h.enableNodeList("")
				h.nodes[0].Cluster, h.nodes[1].Cluster, h.nodes[1].Instance = c.reported, c.found, "restarted"
				h.client = h.newClient([]string{"n1"})
				synctest.Wait()
				activeFailures["crash"](h)
				if _, err := h.client.Acquire(h.Context(), "jobs", WithWait(time.Hour)); (err == nil) != c.accepted {
					h.Errorf("Acquire: %v", err)
				}
			})
		})
	}
}

func TestAdvertisedAddressIsNotTakenForBalancer(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		h.net.SetMode("n2:7620", fakeserver.Refusing)
		h.net.SetMode("n3:7620", fakeserver.Refusing)
		h.client = h.newClient([]string{"n1"})
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		if dials := h.countDials("n1:7620"); dials > 5 {
			h.Errorf("the last node was dialled %d times in 10 s", dials)
		}
	})
}

// The only listed node steps down and forwards new connections. The others are out of reach.
func TestStandbyThatMayForwardIsRedialledSoon(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		h.net.SetMode("n2:7620", fakeserver.Dropping)
		h.net.SetMode("n3:7620", fakeserver.Dropping)
		h.client = h.newClient([]string{"n1"})
		h.acquire("first")
		time.Sleep(time.Second) // until all initial connections are open
		h.nodes[1].SetRole(wire.RoleActive, "", "")
		h.nodes[0].Demote("n2:7620", "n2")
		h.net.Add("n1:7620", h.nodes[1])
		began := time.Now()
		h.acquire("second")
		h.checkElapsed(began, minRedialInterval, 10*time.Millisecond)
	})
}

// While n1 fails, the client dials n3, which relays to n2. That connection never leads to n3.
func TestRelayedConnectionDoesNotHideItsAddress(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		for _, s := range h.nodes {
			s.Cluster = "ours"
		}
		h.client = h.newClient([]string{"n1"})
		h.acquire("first")
		h.net.SetMode("n2:7620", fakeserver.Refusing)
		h.net.Add("n3:7620", h.nodes[1])
		activeFailures["crash"](h)
		h.acquire("second")

		h.net.Add("n3:7620", h.nodes[2])
		h.nodes[2].SetRole(wire.RoleActive, "", "")
		h.nodes[1].Demote("n3:7620", "n3")
		h.acquire("third")
	})
}

func TestFollowConfiguredDialsNoListedNode(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		h.client = h.newClient([]string{"n1"}, WithFollow(FollowConfigured))
		h.release(h.acquire("jobs"))
		activeFailures["crash"](h)
		_, err := h.client.TryAcquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		if dials := h.countDials("n2:7620") + h.countDials("n3:7620"); dials > 0 {
			h.Errorf("%d dials of addresses that were not configured", dials)
		}
	})
}

// The nodes advertise addresses that the client cannot reach. The balancer keeps routing to the
// failed node for a third of the lease.
func TestLeaseSurvivesBehindBalancer(t *testing.T) {
	leases := map[string][]time.Duration{
		"crash":   {450 * time.Millisecond, time.Second, 3 * time.Second, 9 * time.Second},
		"silence": {3 * time.Second, 6 * time.Second, 12 * time.Second, 30 * time.Second},
	}
	routes := map[string][2][]string{ // before and after the balancer has noticed
		"to the active": {{"n1"}, {"n2"}},
		"round robin":   {{"n1", "n3", "n2"}, {"n3", "n2"}},
	}
	for failure, fail := range activeFailures {
		for name, route := range routes {
			for _, lease := range leases[failure] {
				t.Run(fmt.Sprint(failure, "/", name, "/", lease), func(t *testing.T) {
					inBubble(t, 3, func(h *harness) { surviveBehindBalancer(h, route, lease, fail) })
				})
			}
		}
	}
}

func surviveBehindBalancer(h *harness, route [2][]string, lease time.Duration, fail func(*harness)) {
	h.enableNodeList("private-")
	var turn, noticed atomic.Int32
	h.client = h.newClient([]string{"balancer"}, WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != "balancer:7620" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		to := route[noticed.Load()]
		return h.net.Dial(ctx, network, to[int(turn.Add(1)-1)%len(to)]+":7620")
	}))
	l := h.acquire("jobs", WithLease(lease), WithAutoExtend())
	time.Sleep(10*lease - time.Millisecond) // just before an extension
	time.AfterFunc(lease/3, func() { noticed.Store(1) })
	fail(h)
	time.Sleep(10*lease + connectTimeout)
	h.release(l)
	if conns := h.client.Status().Conns; len(conns) > 5 {
		h.Errorf("connections pile up: %+v", conns)
	}
}

// A client with every node's address has no reason to suspect a balancer, even if a node
// has been down all along.
func TestFullListDialsNoStandbyDuringFailover(t *testing.T) {
	inBubble(t, 4, func(h *harness) {
		h.enableNodeList("")
		h.net.SetMode("n4:7620", fakeserver.Refusing)
		h.dial()
		l := h.acquire("jobs", WithLease(3*time.Second), WithAutoExtend())
		time.Sleep(time.Minute - time.Millisecond)
		activeFailures["silence"](h)
		time.Sleep(time.Minute)
		h.release(l)
		if dials := h.countDials("n2:7620") + h.countDials("n3:7620"); dials != 2 {
			h.Errorf("%d dials of two standbys", dials)
		}
	})
}

func TestNodeListIsBounded(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Nodes = "n1=n1:7620#1 nameless:7620#2 portless=host#3 =empty:7620#4 anonymous=host:7620"
		for i := range 100 {
			h.nodes[0].Nodes += fmt.Sprintf(" m%d=m%d:7620#5", i, i)
		}
		h.dial()
		h.net.SetMode("n1:7620", fakeserver.Refusing)
		h.nodes[0].CutAll()
		synctest.Wait()
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive)
		dialled := map[string]bool{}
		for _, d := range h.net.Dials() {
			dialled[d.Addr] = true
		}
		if len(dialled) != maxNodes || !dialled["m6:7620"] {
			h.Errorf("dialled %v", dialled)
		}
	})
}

// With HOLDFAST_NATIVE_STANDBY=forward every address leads to the node that was active when it was
// dialled, so after a switchover the client must dial again at once.
func TestLeaseSurvivesSwitchoverBehindRelays(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("")
		var active atomic.Int32
		h.dial(WithDialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return h.net.Dial(ctx, network, h.addrs()[active.Load()])
		}))
		l := h.acquire("jobs", WithLease(time.Second), WithAutoExtend())
		time.Sleep(10 * time.Second)
		h.promoteWithoutFirst(1)
		active.Store(1)
		h.nodes[0].Demote("n2:7620", "n2")
		time.Sleep(10 * time.Second)
		h.release(l)
	})
}

// dialThroughRelays creates the client for all nodes, of which n1 is active and the others forward
// to it. The nodes advertise their addresses with prefix. Calling freeze stalls the connections that
// go to n1 through addr.
func (h *harness) dialThroughRelays(prefix string) (freeze func(addr string)) {
	h.enableNodeList(prefix)
	frozen := map[string]*atomic.Bool{}
	for _, addr := range h.addrs() {
		frozen[addr] = new(atomic.Bool)
	}
	h.dial(WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if frozen[addr] == nil {
			return h.net.Dial(ctx, network, addr)
		}
		nc, err := h.net.Dial(ctx, network, "n1:7620")
		return freezableConn{nc, frozen[addr]}, err
	}))
	return func(addr string) { frozen[addr].Store(true) }
}

// freezableConn discards what is written while it is frozen.
type freezableConn struct {
	net.Conn
	frozen *atomic.Bool
}

func (c freezableConn) Write(b []byte) (int, error) {
	if c.frozen.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestFrozenRelayDelaysNoRequest(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.dialThroughRelays("")("n2:7620")
		began := time.Now()
		for range 6 {
			h.release(h.acquire("jobs"))
		}
		h.checkElapsed(began, 0, 0)
	})
}

// n1 became active after its own welcome, so only the relay's welcome has shown that.
func TestDirectConnectionIsUsedAfterARelaysWelcome(t *testing.T) {
	inBubble(t, 2, func(h *harness) {
		h.nodes[0].SetRole(wire.RoleStandby, "", "")
		freeze := h.dialThroughRelays("")
		h.nodes[0].SetRole(wire.RoleActive, "", "")
		h.client.mu.Lock()
		h.client.endpoints[1].conn.nc.Close()
		h.client.mu.Unlock()
		time.Sleep(2 * time.Second) // it reconnects
		freeze("n2:7620")
		began := time.Now()
		h.release(h.acquire("jobs"))
		h.checkElapsed(began, 0, 0)
	})
}

// The step-down is known from another connection, and the frozen relay never passes on its own redirect.
func TestWaiterLeavesAFrozenRelayAfterAStepDown(t *testing.T) {
	for _, successor := range [][2]string{{"n3:7620", "n3"}, {}} {
		inBubble(t, 3, func(h *harness) {
			h.net.Add("relay:7620", h.nodes[0])
			h.client = h.newClient([]string{"n1", "relay", "n3"})
			holder := h.acquire("jobs")
			var waiter atomic.Pointer[fakeserver.Conn]
			h.nodes[0].SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
				if r.Op == wire.OpAcquire {
					waiter.Store(c)
				}
				return false
			})
			outcome := h.startAcquire(h.Context(), "jobs")
			time.Sleep(time.Second)
			waiter.Load().Mute()
			h.nodes[2].SetRole(wire.RoleActive, "", "")
			h.nodes[0].Demote(successor[0], successor[1])
			time.Sleep(acquirePingInterval + silenceBeforeProbing + 100*time.Millisecond)
			if len(h.nodes[2].Requests(wire.OpAcquire)) == 0 {
				h.Errorf("successor %q: the acquire has not been repeated", successor)
			}
			h.release(holder)
			h.awaitNextGrant(outcome)
		})
	}
}

func TestSilentRouteIsLeftForAnother(t *testing.T) {
	for name, c := range map[string]struct{ prefix, frozen string }{
		"the direct route":               {"", "n1:7620"},
		"no route is known to be direct": {"private-", "n2:7620"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, func(h *harness) {
				freeze := h.dialThroughRelays(c.prefix)
				bound := h.acquire("bound", WithLease(time.Hour), BoundToConnection())
				freeze(c.frozen)
				began := time.Now()
				for range 6 {
					h.release(h.acquire("jobs"))
				}
				h.checkElapsed(began, 0, acquirePingInterval+silenceBeforeProbing+delayAfterDrop)
				time.Sleep(time.Minute)
				h.release(bound)
			})
		})
	}
}

// Behind a load balancer, connections to the same node at the same address can have different relays.
func TestFrozenRelayBehindABalancerIsLeft(t *testing.T) {
	for numFrozen := 1; numFrozen <= 2; numFrozen++ {
		inBubble(t, 3, func(h *harness) {
			h.enableNodeList("private-")
			var frozen atomic.Bool
			var dials atomic.Int32
			h.client = h.newClient([]string{"balancer"}, WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr != "balancer:7620" {
					return h.net.Dial(ctx, network, addr)
				}
				nc, err := h.net.Dial(ctx, network, "n1:7620")
				if int(dials.Add(1)) <= numFrozen {
					nc = freezableConn{nc, &frozen}
				}
				return nc, err
			}))
			bound := h.acquire("bound", WithLease(time.Hour), BoundToConnection())
			time.Sleep(100 * time.Millisecond)
			frozen.Store(true)
			began := time.Now()
			var callers sync.WaitGroup
			for i := range 40 { // some meet each connection just before it is closed
				callers.Go(func() {
					time.Sleep(time.Duration(i) * 30 * time.Millisecond)
					if _, err := h.client.Acquire(h.Context(), fmt.Sprint("jobs/", i)); err != nil {
						h.Error(err)
					}
				})
			}
			callers.Wait()
			h.checkElapsed(began, 0, 2500*time.Millisecond) // below the ping timeout
			time.Sleep(time.Minute)
			h.release(bound)
		})
	}
}

// A node that resumes answers its connections one by one, and new ones perhaps first.
func TestPausedNodeBehindABalancerKeepsItsConnections(t *testing.T) {
	inBubble(t, 3, func(h *harness) {
		h.enableNodeList("private-")
		var resumesAt atomic.Pointer[time.Time]
		resumesAt.Store(new(time.Time))
		var dials atomic.Int64
		h.client = h.newClient([]string{"balancer"}, WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != "balancer:7620" {
				return h.net.Dial(ctx, network, addr)
			}
			nc, err := h.net.Dial(ctx, network, "n1:7620")
			return pausedConn{nc, &resumesAt, time.Microsecond - time.Duration(dials.Add(1))}, err
		}))
		holder := h.acquire("jobs", WithLease(time.Hour))
		waiter := h.startAcquire(h.Context(), "jobs")
		time.Sleep(1500 * time.Millisecond)
		first := h.client.Status().Counters.Connects
		for range 8 {
			resumesAt.Store(new(time.Now().Add(2007 * time.Millisecond))) // between two rounds of probes
			time.Sleep(7 * time.Second)
		}
		if connects := h.client.Status().Counters.Connects - first; connects > 1 {
			h.Errorf("%d new connections", connects)
		}
		h.release(holder)
		h.awaitNextGrant(waiter)
	})
}

// pausedConn holds back what arrives before resumesAt, until lag after that.
type pausedConn struct {
	net.Conn
	resumesAt *atomic.Pointer[time.Time]
	lag       time.Duration
}

func (c pausedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if left := time.Until(*c.resumesAt.Load()); left > 0 {
		time.Sleep(left + c.lag)
	}
	return n, err
}
