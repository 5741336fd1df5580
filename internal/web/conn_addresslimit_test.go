package web

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// addressCounter allows one connection per address.
type addressCounter struct {
	total connCounter
	open  sync.Map
}

func (a *addressCounter) config() Config {
	a.total.limit.Store(1000)
	return Config{Admit: a.total.admit, AdmitAddress: func(client netip.Addr) (func(), node.Limit) {
		if _, taken := a.open.LoadOrStore(client, nil); taken {
			return nil, node.LimitAddressConnections
		}
		return func() { a.open.Delete(client) }, 0
	}}
}

type connFrom struct {
	net.Conn
	remote netip.Addr
}

func (c connFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.remote, 1000))
}

func (p *pipeServer) dialFrom(remote netip.Addr) *rawClient {
	clientEnd, serverEnd := net.Pipe()
	p.ln.Deliver(connFrom{serverEnd, remote})
	p.t.Cleanup(func() { clientEnd.Close() })
	synctest.Wait()
	return &rawClient{Conn: clientEnd, reader: bufio.NewReader(clientEnd)}
}

var relayAddr = netip.MustParseAddr("10.0.0.2")

func signedBy(secret string) func(target, client string) string {
	return func(target, client string) string {
		return forwardedHeader + ": " + newForwardSignature(secret, time.Now(), httptest.NewRequest(http.MethodPost, target, nil), client+":1000")
	}
}

func forwardedFor(_, client string) string { return "X-Forwarded-For: " + client }

// newLimitedServer starts a cluster node that allows one connection per address. At the end of the test
// it checks that all were released.
func newLimitedServer(t *testing.T, adjust func(*Config)) *pipeServer {
	counter := new(addressCounter)
	cfg := counter.config()
	cfg.Secrets, cfg.Replica, cfg.ReplicaPath = testClusterSecrets, echoReplicaHandler(t), "/replica"
	adjust(&cfg)
	p := newPipeServer(t, cfg)
	p.server.httpServer.Handler = p.server.Handler() // skip the OpenAPI check, which covers only admitted clients
	t.Cleanup(func() {
		p.shutdown()
		synctest.Wait()
		for client := range counter.open.Range {
			t.Errorf("%v is still counted", client)
		}
		if n := counter.total.open.Load(); n != 0 {
			t.Errorf("%d connections are still counted", n)
		}
	})
	return p
}

func sendClaiming(c *rawClient, claim func(target, client string) string, target, client string) *rawClient {
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n%s\r\n\r\n", target, claim(target, client))
	synctest.Wait()
	return c
}

func knowsPeer(cfg *Config) { cfg.IsPeer = func(a netip.Addr) bool { return a == relayAddr } }

// A relayed request counts for its client while it lasts, and never for the relay.
func TestRelayedRequestsCountForTheirClient(t *testing.T) {
	signed := signedBy(testClusterSecrets()[0])
	for _, tt := range []struct {
		name   string
		adjust func(*Config)
		claim  func(target, client string) string
		burst  int // connections that open before any sends a request
	}{
		{"standby", knowsPeer, signed, 2 * peerReserveSize},
		{"standby at another address than its link", func(*Config) {}, signed, peerReserveSize},
		{"trusted proxy", func(cfg *Config) { cfg.TrustedProxies = []netip.Prefix{netip.PrefixFrom(relayAddr, 32)} }, forwardedFor, 2 * peerReserveSize},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newLimitedServer(t, tt.adjust)
				holder := p.dialFrom(relayAddr)
				p.wantResponse(sendClaiming(holder, tt.claim, "/v1/acquire?key=k&lease=60", "192.0.2.200"), "200 ")
				var waiters []*rawClient
				for range tt.burst {
					waiters = append(waiters, p.dialFrom(relayAddr))
				}
				for i, c := range waiters {
					sendClaiming(c, tt.claim, "/v1/acquire?lease=30&key=k&wait=10", fmt.Sprint("192.0.2.", i))
				}
				p.wantResponse(sendClaiming(p.dialFrom(relayAddr), tt.claim, "/v1/acquire?lease=30&key=a", "192.0.2.200"), "200 ")
				p.wantResponse(sendClaiming(holder, tt.claim, "/v1/acquire?lease=30&key=b", "192.0.2.201"), "200 ")
				p.wantResponse(sendClaiming(holder, tt.claim, "/v1/acquire?lease=30&key=c", "192.0.2.1"), addressLimitResponse)
				for _, c := range waiters {
					p.wantResponse(c, "409 ")
				}
			})
		})
	}
}

// A standby whose address is unknown exceeds its limit with each new connection, which therefore starts in the
// peer reserve. It must leave that, or later ones would evict it.
func TestRelayedRequestLeavesThePeerReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, signed := newLimitedServer(t, func(*Config) {}), signedBy(testClusterSecrets()[0])
		io.WriteString(p.dialFrom(relayAddr), clientRequest) // takes the standby's allowance
		p.wantResponse(sendClaiming(p.dialFrom(relayAddr), signed, "/v1/acquire?key=k&lease=60", "192.0.2.200"), "200 ")
		var waiters []*rawClient
		for i := range 2 * peerReserveSize {
			waiters = append(waiters, sendClaiming(p.dialFrom(relayAddr), signed, "/v1/acquire?lease=30&key=k&wait=4", fmt.Sprint("192.0.2.", i)))
		}
		for _, c := range waiters {
			p.wantResponse(c, "409 ")
		}
	})
}

const (
	connLimitPrefix      = `503 {"type":"/problems/unavailable","title":"Unavailable","status":503,"detail":"the limit on connections`
	addressLimitResponse = connLimitPrefix + " from one address"
)

// A client cannot escape its limit by naming another address, not even from a peer's host.
func TestOnlyRelaysClaimAddresses(t *testing.T) {
	for name, adjust := range map[string]func(*Config){"any host": func(*Config) {}, "a peer's host": knowsPeer} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newLimitedServer(t, adjust)
				first := p.dialFrom(relayAddr)
				for range 2 {
					io.WriteString(first, clientRequest)
					p.wantResponse(first, "200 ")
				}
				p.wantResponse(sendClaiming(p.dialFrom(relayAddr), forwardedFor, "/v1/acquire?lease=30&key=k", "192.0.2.1"), addressLimitResponse)
				forged := sendClaiming(p.dialFrom(relayAddr), signedBy("not-the-cluster-secret"), "/v1/acquire?lease=30&key=k", "192.0.2.1")
				p.wantResponse(forged, "401 ")
				forged.SetReadDeadline(time.Now().Add(time.Second))
				if _, err := io.ReadAll(forged.reader); err != nil {
					t.Errorf("a connection that counts for no address stays open: %v", err)
				}
			})
		})
	}
}

// The holder has its connection to the relay already, and waiters must not cost it its lock.
func TestLimitsSpareARelayedHolder(t *testing.T) {
	signed := signedBy(testClusterSecrets()[0])
	for _, tt := range []struct {
		name   string
		adjust func(*Config)
		claim  func(target, client string) string
	}{
		{"standby", knowsPeer, signed},
		{"standby at another address than its link", func(*Config) {}, signed},
		{"trusted proxy", func(cfg *Config) { cfg.TrustedProxies = []netip.Prefix{netip.PrefixFrom(relayAddr, 32)} }, forwardedFor},
		{"standby at the limit on all connections", admitsNobody, signed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const client = "192.0.2.1"
				p := newLimitedServer(t, tt.adjust)
				p.dialFrom(netip.MustParseAddr(client))
				p.dialFrom(relayAddr)
				for target, want := range map[string]string{
					"/v1/acquire?lease=30&key=k":                               connLimitPrefix,
					"/v1/extend?key=k&token=8":                                 `409 {"type":"/problems/not-holder"`,
					"/v1/release?key=k&token=8":                                `409 {"type":"/problems/not-holder"`,
					"/v1/cancel?key=k&ticket=0123456789abcdef0123456789abcdef": `404 {"type":"/problems/no-such-ticket"`,
				} {
					p.wantResponse(sendClaiming(p.dialFrom(relayAddr), tt.claim, target, client), want)
				}
			})
		})
	}
}

func admitsNobody(cfg *Config) {
	cfg.Admit = func() (func(), node.Limit) { return nil, node.LimitConnections }
	cfg.AdmitAddress = nil
}

func TestOnlyAStandbyExtendsBeyondTheConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const target = "/v1/extend?key=k&token=8"
		p := newLimitedServer(t, admitsNobody)
		p.wantResponse(sendClaiming(p.dialFrom(relayAddr), forwardedFor, target, "192.0.2.1"), connLimitPrefix)
		p.wantResponse(sendClaiming(p.dialFrom(relayAddr), signedBy("not-the-cluster-secret"), target, "192.0.2.1"), "401 ")
	})
}

func TestForwardedExtensionIsNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const body = `{"key":"k","token":8}`
		p := newLimitedServer(t, admitsNobody)
		holder := p.dialFrom(relayAddr)
		signature := signedBy(testClusterSecrets()[0])(extendPath, "192.0.2.1")
		fmt.Fprintf(holder, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n%s\r\n\r\n", extendPath, len(body), signature)
		for range 2 * peerReserveSize {
			p.dialFrom(relayAddr)
		}
		io.WriteString(holder, body)
		p.wantResponse(holder, "409 ")
	})
}

func TestBurstOfForwardedExtensionsAtTheConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLimitedServer(t, func(cfg *Config) {
			admitsNobody(cfg)
			knowsPeer(cfg)
			cfg.Standby = Forward
			cfg.MaxConnections = 4 * peerReserveSize
		})
		oldest := p.dialFrom(relayAddr)
		var holders []*rawClient
		for range 4 * peerReserveSize {
			holders = append(holders, p.dialFrom(relayAddr))
			p.dialFrom(netip.MustParseAddr("192.0.2.9"))
		}
		if _, err := io.WriteString(oldest, "G"); err == nil {
			t.Error("the reserve has more connections than the node has descriptors for")
		}
		for _, c := range holders {
			p.wantResponse(sendClaiming(c, signedBy(testClusterSecrets()[0]), "/v1/extend?key=k&token=8", "192.0.2.1"), "409 ")
		}
	})
}

// A full node is still alive and serving. A probe takes no slot, and its connection serves nothing else.
func TestProbesPassAtTheConnectionLimits(t *testing.T) {
	full := func() (func(), node.Limit) { return nil, node.LimitConnections }
	for name, adjust := range map[string]func(*Config){
		"cluster, all connections": func(cfg *Config) { cfg.Admit = full },
		"cluster, one address":     func(*Config) {},
		"alone, all connections":   func(cfg *Config) { cfg.Admit, cfg.Replica = full, nil },
		"alone, one address":       func(cfg *Config) { cfg.Replica = nil },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newLimitedServer(t, func(cfg *Config) { cfg.BasePath = "/locks"; adjust(cfg) })
				for range 3 * peerReserveSize {
					p.dialFrom(relayAddr)
				}
				if n := p.reserveLen(); n != peerReserveSize {
					t.Errorf("%d connections beyond the limit", n)
				}
				for request, want := range map[string]string{
					"GET /livez": "200 ", "GET /locks/livez": "200 ", "GET /readyz": "200 ", "GET /healthz/": "200 ", "GET /active": "200 ",
					"GET /metrics": connLimitPrefix, "GET /locks/v1/node": connLimitPrefix, "POST /locks/v1/acquire?lease=30&key=k": connLimitPrefix,
					"POST /livez": connLimitPrefix,
				} {
					c := p.dialFrom(relayAddr)
					fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: localhost\r\n\r\n", request)
					p.wantResponse(c, want)
					p.wantResponse(c, "EOF")
				}
			})
		})
	}
}

// A relay's connection meets the limit of its address only with its first request.
func TestProbeFromARelayPassesAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLimitedServer(t, knowsPeer)
		first, second := p.dialFrom(relayAddr), p.dialFrom(relayAddr)
		for _, c := range []*rawClient{first, second} {
			io.WriteString(c, getRequest("/livez"))
			p.wantResponse(c, "200 ")
		}
		p.wantResponse(second, "EOF")
	})
}
