package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/clientside/connenv"
	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

var validNow = certstest.Period{From: -time.Hour, Until: time.Hour}

func TestEachTLSVariableAloneTurnsVerificationOn(t *testing.T) {
	ca := certstest.New(t, "ca")
	pair := ca.Issue(t, validNow, "client")
	for i, env := range [][]string{{"TLS=true"}, {"TLS_CA=" + ca.File}, {"TLS_CERT=" + pair.Cert, "TLS_KEY=" + pair.Key}, {"TLS_SERVER_NAME=locks"}} {
		for _, off := range []string{"TLS=", "TLS=false"} {
			cfg, err := configFromEnv(t, append([]string{off}, env...))
			if err != nil || cfg.tls.Config == nil {
				t.Fatalf("%s %q: no TLS, error %v", off, env, err)
			}
			got := []bool{cfg.tls.Config.InsecureSkipVerify, cfg.tls.Config.RootCAs != nil, cfg.tls.Config.GetClientCertificate != nil, cfg.tls.Config.ServerName == "locks"}
			if want := []bool{false, i == 1, i == 2, i == 3}; !slices.Equal(got, want) {
				t.Errorf("%s %q: unverified, CA, certificate and name are %v, want %v", off, env, got, want)
			}
		}
	}
	if _, err := configFromEnv(t, []string{"TLS_KEY=" + pair.Key}); err == nil {
		t.Error("a key without a certificate is accepted")
	}
}

// terminateTLS returns a connection that leads to nc through a TLS server with that configuration.
func terminateTLS(nc net.Conn, cfg *tls.Config) net.Conn {
	near, far := net.Pipe()
	secure := tls.Server(far, cfg)
	relay := func(to, from net.Conn) {
		io.Copy(to, from)
		far.Close()
		nc.Close()
	}
	go relay(nc, secure)
	go relay(secure, nc)
	return near
}

// The name itself cannot be dialled, so the client reaches the node only at its IP addresses.
func TestTLSVerifiesTheNameAtEveryAddress(t *testing.T) {
	for _, c := range []struct {
		name, serverName, certified string // an empty certified is a server without TLS
		accepted                    bool
	}{
		{"the name", "", "n1", true},
		{"only IP addresses", "", "other", false},
		{"the configured name", "locks", "locks", true},
		{"not the configured name", "locks", "n1", false},
		{"no TLS", "", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				ca := certstest.New(h, "ca")
				trusting, err := connenv.TLSFlags{CA: ca.File}.Read(func(string) string { return "" }, connenv.UTF8)
				if err != nil {
					h.Fatal(err)
				}
				configFor := func(hosts ...string) *tls.Config {
					files := ca.Issue(h, validNow, hosts...)
					pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
					if err != nil {
						h.Fatal(err)
					}
					return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: trusting.Config.RootCAs, ServerName: c.serverName, ClientAuth: tls.RequireAnyClientCert}
				}
				certified := []string{cmp.Or(c.certified, "unused")}
				if !c.accepted {
					certified = append(certified, "192.0.2.1")
				}
				server := configFor(certified...)
				h.net.SetMode("n1:7620", fakeserver.Refusing)
				h.net.Add("192.0.2.1:7620", h.nodes[0])
				h.client = h.newClient([]string{"n1"}, WithTLS(configFor("client")), func(cfg *config) {
					cfg.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
						return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}, nil
					}
					cfg.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
						nc, err := h.net.Dial(ctx, network, addr)
						if err != nil || c.certified == "" {
							return nc, err
						}
						return terminateTLS(nc, server), nil
					}
				})
				time.Sleep(2 * connectTimeout)
				if dials, hellos := h.countDials("192.0.2.1:7620"), len(h.nodes[0].Requests(wire.OpHello)); dials == 0 || (hellos > 0) != c.accepted {
					h.Errorf("%d hellos after %d dials", hellos, dials)
				}
			})
		})
	}
}

// The server offers session tickets. A resumed session would keep the old certificate.
func TestRenewedCertificateIsUsed(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		ca := certstest.New(h, "ca")
		files := ca.Issue(h, validNow, "client")
		node := ca.Issue(h, certstest.Valid, "n1")
		cfg, err := configFromEnv(h.T, []string{"TLS_CA=" + ca.File, "TLS_CERT=" + files.Cert, "TLS_KEY=" + files.Key})
		if err != nil {
			h.Fatal(err)
		}
		pair, err := tls.LoadX509KeyPair(node.Cert, node.Key)
		if err != nil {
			h.Fatal(err)
		}
		link := &faultyLink{net: h.net, tls: &tls.Config{
			Certificates: []tls.Certificate{pair}, ClientCAs: cfg.tls.Config.RootCAs, ClientAuth: tls.RequireAndVerifyClientCert,
		}}
		h.dial(WithDialer(link.dial), WithTLS(cfg.tls.Config), WithPing(time.Hour, time.Second))
		h.release(h.acquire("before"))

		ca.Issue(h, certstest.Valid, "client")
		time.Sleep(validNow.Until + time.Minute)
		h.nodes[0].CutAll()
		h.release(h.acquire("after"))
	})
}

func TestAuthTokenNeedsTLSBeyondLoopback(t *testing.T) {
	token := WithAuthToken("s3cret")
	for _, c := range []struct {
		addr    string
		opts    []Option
		refused bool
	}{
		{"n1:7620", []Option{token}, true},
		{"10.0.0.1:7620", []Option{token, WithTLS(nil)}, true},
		{"localhost.example:7620", []Option{token}, true},
		{"n1:7620", nil, false},
		{"n1:7620", []Option{token, WithoutTLS()}, false},
		{"LocalHost:7620", []Option{token}, false},
		{"127.0.0.2:7620", []Option{token}, false},
		{"[::1]:7620", []Option{token}, false},
		{"http://n1", []Option{token}, false},
	} {
		inBubble(t, 1, func(h *harness) {
			h.net.Add(c.addr, h.nodes[0])
			var err error
			if h.client, err = New([]string{c.addr}, append(c.opts, WithDialer(h.net.Dial))...); err != nil {
				h.Fatal(err)
			}
			err = h.client.Lead(h.Context(), "k", workFor(0)) // even this must not wait for ever
			hellos := len(h.nodes[0].Requests(wire.OpHello))
			if c.refused != strings.HasSuffix(fmt.Sprint(err), "pass client.WithoutTLS()") || c.refused != (hellos == 0) {
				h.Errorf("%s with %d options: %d hellos, %v", c.addr, len(c.opts), hellos, err)
			}
		})
	}
}

func TestRedirectFromLoopbackSendsNoTokenInClearText(t *testing.T) {
	for off, refused := range map[string]bool{"": true, "false": false} {
		t.Setenv("HOLDFAST_ADDRS", "localhost")
		t.Setenv("HOLDFAST_AUTH_TOKEN", "s3cret")
		t.Setenv("HOLDFAST_TLS", off)
		inBubble(t, 2, func(h *harness) {
			h.net.Add("localhost:7620", h.nodes[1])
			var err error
			if h.client, err = NewFromEnv(WithDialer(h.net.Dial)); err != nil {
				h.Fatal(err)
			}
			_, err = h.client.TryAcquire(h.Context(), "k")
			hellos := len(h.nodes[0].Requests(wire.OpHello))
			if refused != strings.Contains(fmt.Sprint(err), "set HOLDFAST_TLS=false") || refused != (hellos == 0) {
				h.Errorf("HOLDFAST_TLS=%s: %d hellos, %v", off, hellos, err)
			}
		})
	}
}

// A redirect lasts only as long as the roles do, so it is no refusal, but the default log names it.
func TestClientOutlastsARedirectToClearText(t *testing.T) {
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	inBubble(t, 2, func(h *harness) {
		h.net.Add("localhost:7620", h.nodes[1])
		var err error
		if h.client, err = New([]string{"localhost"}, WithAuthToken("s3cret"), WithDialer(h.net.Dial)); err != nil {
			h.Fatal(err)
		}
		waiting := h.startAcquire(h.Context(), "k")
		time.Sleep(3 * time.Second)
		h.switchOver(0, 1)
		h.checkErr((<-waiting).err)
	})
	if n := strings.Count(logged.String(), "pass client.WithoutTLS()"); n != 1 {
		t.Errorf("logged %d times: %s", n, &logged)
	}
}
