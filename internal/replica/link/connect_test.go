package link

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Each step of a dial may take almost the whole failure-detection timeout.
func TestDistantPeerIsLinked(t *testing.T) {
	for _, roundTrip := range []time.Duration{400 * ms, 900 * ms} {
		synctest.Test(t, func(t *testing.T) { newLinkedPair(t, roundTrip, 100*mbit) })
	}
}

// A long failure-detection timeout does not delay the link to a near peer that becomes reachable.
func TestNearPeerIsLinkedSoonAfterAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newMemNetwork()
		network.startNode(t, 1, 2, withoutDialing)
		network.blackholed[nodeAddr(1)] = true
		x := network.startNode(t, 0, 2, func(c *Config) { c.Timeout = time.Minute })
		time.Sleep(10 * time.Second)
		network.mu.Lock()
		clear(network.blackholed)
		network.mu.Unlock()
		time.Sleep(connectRetry)
		x.owner.expect(t, "up 1 dialled")
	})
}

func TestEachAddressGetsTheWholeTime(t *testing.T) {
	// The last byte of an address says what it does after a round trip.
	const accepts, refuses, isSilent = 1, 2, 3
	const roundTrip = 900 * ms
	dial := dialFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
		kind := netip.MustParseAddrPort(addr).Addr().As4()[3]
		if kind == isSilent {
			<-ctx.Done()
		}
		if sleep(ctx, roundTrip, nil); ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if kind == refuses {
			return nil, syscall.ECONNREFUSED
		}
		nc, _ := net.Pipe()
		return nc, nil
	})
	for kinds, want := range map[[2]byte]error{
		{accepts, accepts}:  nil,
		{isSilent, accepts}: nil,
		{refuses, accepts}:  nil,
		{refuses, refuses}:  syscall.ECONNREFUSED,
		{refuses, isSilent}: context.DeadlineExceeded,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), roundTrip+addressStagger+ms)
			defer cancel()
			ips := []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, kinds[0]}), netip.AddrFrom4([4]byte{192, 0, 2, kinds[1]})}
			if _, err := dial.first(ctx, ips, "7621"); !errors.Is(err, want) {
				t.Errorf("%v: error %v, want %v", kinds, err, want)
			}
		})
	}
}

// countedConn is a connection that can only be closed.
type countedConn struct {
	net.Conn
	open *atomic.Int32
}

func (c countedConn) Close() error {
	c.open.Add(-1)
	return nil
}

// An attempt can succeed while it is being cancelled.
func TestSurplusConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		dial := dialFunc(func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(400 * ms)
			open.Add(1)
			return countedConn{open: &open}, nil
		})
		ips := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
		d := newDialerWith(func(ctx context.Context, _ string) (net.Conn, error) { return dial.first(ctx, ips, "7621") })
		r := d.connectTCP(t.Context())
		time.Sleep(time.Second)
		if r.err != nil || open.Load() != 1 {
			t.Errorf("%d connections are open; error %v", open.Load(), r.err)
		}
	})
}

// The refusal proves that the peer is not running, although the first attempt got no response.
func TestRefusalOfAShortAttemptIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		d := newDialerWith(func(ctx context.Context, _ string) (net.Conn, error) {
			if time.Since(began) > 0 {
				return nil, syscall.ECONNREFUSED
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		if r := d.connectTCP(t.Context()); !errors.Is(r.err, syscall.ECONNREFUSED) || time.Since(began) != connectRetry {
			t.Errorf("error %v after %v", r.err, time.Since(began))
		}
	})
}

func newDialerWith(dial func(context.Context, string) (net.Conn, error)) *dialer {
	return &dialer{transport: &Transport{cfg: Config{Timeout: time.Second, Dial: dial}}}
}

// The node that has accepted a link verifies the address of a distant peer.
func TestDistantAddressIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, distant := newMemNetwork(), &path{roundTrip: 900 * ms, bitRate: 100 * mbit}
		route := distant.route(t)
		x := network.startNode(t, 0, 2, route)
		time.Sleep(10 * ms)
		network.startNode(t, 1, 2)
		time.Sleep(10 * time.Second)
		accepted := x.transport.findLink(func(c *conn) bool { return !c.dialled })
		if accepted == nil || !accepted.verified.Load() || strings.Contains(x.log.String(), "not reached") {
			t.Errorf("the address is not verified:\n%s", x.log)
		}
	})
}
