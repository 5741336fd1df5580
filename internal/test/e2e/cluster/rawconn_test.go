//go:build linux

package cluster

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// openConn connects and completes the hello handshake within limit. The limit is needed because a
// paused process accepts connections but never responds.
func (s *testCluster) openConn(addr string, limit time.Duration, handle func(wire.Reply)) (*harness.Pipeline, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	nc, err := s.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := harness.NewPipeline(nc, handle)
	if err := c.Hello(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// mustDial opens a connection to the node, or fails the test.
func (n *node) mustDial() *harness.Pipeline {
	n.t.Helper()
	c, err := n.cluster.openConn(n.nativeAddr(), harness.Timeout, nil)
	if err != nil {
		n.t.Fatalf("connect to %s: %v", n.name, err)
	}
	n.t.Cleanup(c.Close)
	return c
}

// expectStatus sends r on c and fails the test unless the response has the status want.
func (n *node) expectStatus(c *harness.Pipeline, r wire.Request, want wire.Status) wire.Reply {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	got, err := c.RoundTrip(ctx, r)
	if err != nil || got.Status != want {
		n.t.Fatalf("%s: the response to %c %q is %c (%s, %v), want %c", n.name, r.Op, r.Key, got.Status, got.Message, err, want)
	}
	return got
}

// acquireMany acquires the given number of locks, on keys that start with prefix.
func (n *node) acquireMany(prefix string, locks int) {
	n.t.Helper()
	c := n.mustDial()
	for i := 0; i < locks; {
		var out []byte
		for end := min(i+acquireBatchSize, locks); i < end; i++ {
			r := harness.Try(fmt.Sprint(prefix, i), longLease)
			r.ID = firstBatchID + uint32(i)
			out = wire.AppendRequest(out, &r)
		}
		if err := c.Write(out); err != nil {
			n.t.Fatal(err)
		}
		n.expectStatus(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
	}
}
