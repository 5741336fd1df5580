package harness

import (
	"net"
	"testing"
)

func TestReservedAddrRefusesUnlessAServerListens(t *testing.T) {
	addr := ReserveAddr(t)
	for range 2 {
		if nc, err := net.Dial("tcp", addr); err == nil {
			nc.Close()
			t.Fatal("connected without a server")
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		DialRaw(t, addr)
		l.Close()
	}
}
