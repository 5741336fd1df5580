package fanout

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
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
	nc, err := Dial(t.Context(), frozen.Addr().String(), time.Minute, func(nc net.Conn) error {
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
