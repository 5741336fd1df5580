package runcmd

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
)

// roundTrip is on a fake clock, so the time that a call takes counts its round trips.
const roundTrip = 10 * time.Millisecond

// distantConn delivers each write after roundTrip.
type distantConn struct {
	net.Conn
	lastWritten chan struct{} // closed once all writes so far are delivered
}

func (c *distantConn) Write(b []byte) (int, error) {
	data, previous, written := bytes.Clone(b), c.lastWritten, make(chan struct{})
	c.lastWritten = written
	time.AfterFunc(roundTrip, func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		c.Conn.Write(data)
	})
	return len(b), nil
}

// distantClient returns a client that is connected to server.
func distantClient(t *testing.T, server *holdfasttest.Server) *client.Client {
	c := server.Client(client.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := server.Dial(ctx, network, addr)
		return &distantConn{Conn: nc}, err
	}))
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestNamingHoldersTakesOneRoundTrip(t *testing.T) {
	for name, tc := range map[string]struct {
		keys        lockcmd.Keys
		owner       string
		stall, took time.Duration
		named       int
	}{
		"one key":      {lockcmd.Keys{"a"}, "first", 0, roundTrip, 1},
		"several keys": {lockcmd.Keys{"a", "b", "c", "d"}, "first", 0, roundTrip, 3},
		"no label":     {lockcmd.Keys{"a"}, "", 0, roundTrip, 1},
		"no response":  {lockcmd.Keys{"a", "b"}, "first", time.Hour, 900 * time.Millisecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, flags := holdfasttest.New(t), &lockcmd.Flags{Lease: time.Minute}
				if _, err := server.Client(client.WithOwner(tc.owner)).AcquireAll(t.Context(), tc.keys); err != nil {
					t.Fatal(err)
				}
				c := distantClient(t, server)
				_, taken := flags.Acquire(t.Context(), c, tc.keys)
				server.SetDelay(tc.stall)
				began := time.Now()
				explainer := lockcmd.NewWaitExplainer(cli.NewApp("test", nil, io.Discard, io.Discard), flags)
				err := explainer.NameHolders(t.Context(), c, taken)
				if named := strings.Count(err.Error(), " is held by "); named != tc.named || time.Since(began) != tc.took {
					t.Errorf("%q after %v; want %d holders after %v", err, time.Since(began), tc.named, tc.took)
				}
			})
		})
	}
}
