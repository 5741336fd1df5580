package resolve

import (
	"context"
	"errors"
	"net"
	"testing"
)

func TestDial(t *testing.T) {
	defer func(real *net.Resolver) { net.DefaultResolver = real }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the resolver is down")
	}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())

	failing := new(Lookup)
	if _, err := Dial(With(t.Context(), failing), "tcp", "locks.invalid:"+port); err == nil || failing.Answered() {
		t.Errorf("with a failing lookup: %v, and Answered is %v", err, failing.Answered())
	}
	replaced := &Lookup{IP: "127.0.0.1"}
	nc, err := Dial(With(t.Context(), replaced), "tcp", "locks.invalid:"+port)
	if err != nil || !replaced.Answered() {
		t.Fatalf("with an IP address: %v, and Answered is %v", err, replaced.Answered())
	}
	nc.Close()
}
