package fanout

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialSkipsAFrozenAddress(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	frozen, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	lookupIP = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.1")}, nil
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // ends before the limit of the frozen probe
	defer cancel()
	nc, err := Dial(ctx, "nodes.test:"+port, time.Minute, func(nc net.Conn) error {
		io.WriteString(nc, "HEAD / HTTP/1.0\r\n\r\n")
		_, err := nc.Read(make([]byte, 1))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if got := nc.RemoteAddr().String(); got != server.Listener.Addr().String() {
		t.Errorf("connected to %s", got)
	}
}

// A probe with TLS takes two more round trips, so it has a limit of its own.
func TestDialGivesAProbeItsOwnLimit(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	defer slowAnswers.Clear()
	const limit = time.Minute
	lookupIP = func(context.Context, string, string) ([]netip.Addr, error) {
		time.Sleep(limit / 2)
		return slices.Repeat([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, 2), nil
	}
	for name, tc := range map[string]struct {
		takes    time.Duration
		timesOut bool
	}{
		"a distant node": {takes: limit - time.Second},
		"a hung node":    {takes: limit + time.Second, timesOut: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			nc, err := Dial(t.Context(), "localhost:"+port, limit, func(nc net.Conn) error {
				time.Sleep(tc.takes)
				_, err := io.WriteString(nc, "HEAD / HTTP/1.0\r\n\r\n")
				return err
			})
			if err == nil {
				nc.Close()
			}
			if (err != nil) != tc.timesOut || errors.Is(err, context.DeadlineExceeded) != tc.timesOut {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
