package node

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"holdfast/internal/locks"
)

func TestRateLimiterBurstAndRefill(t *testing.T) {
	r := newRateLimiter(10)
	a, b := rateLimitAddr("10.0.0.1:1"), rateLimitAddr("10.0.0.2")
	at := func(ms int) locks.Time { return locks.Time(0).Add(time.Duration(ms) * time.Millisecond) }
	admitted := func(ms int, from netip.Addr, op locks.Op, times int) (n int) {
		for range times {
			if r.allow(at(ms), r.bucketFor(at(ms), from), op) {
				n++
			}
		}
		return n
	}
	for i, c := range []struct {
		ms    int
		from  netip.Addr
		op    locks.Op
		times int
		want  int
	}{
		{5000, a, locks.OpAcquire, 20, 10}, // a burst of one second's allowance
		{5000, b, locks.OpAcquire, 5, 5},   // another address has its own allowance
		{5100, a, locks.OpAcquire, 3, 1},
		{5900, a, locks.OpAcquire, 20, 8}, // most of the allowance is back
		{6899, a, locks.OpAcquire, 20, 9},
		{9000, a, locks.OpRelease, 50, 50}, // releases are never refused, but are counted
		{9000, a, locks.OpAcquire, 5, 0},
		{9000, a, locks.OpForce, 5, 5},
		{10000, a, locks.OpAcquire, 20, 10}, // excess releases do not delay the refill
	} {
		if got := admitted(c.ms, c.from, c.op, c.times); got != c.want {
			t.Errorf("step %d: %d of %d %v admitted, want %d", i, got, c.times, c.op, c.want)
		}
	}
}

// The number of buckets stays bounded however many addresses appear.
func TestRateLimiterMemoryIsBounded(t *testing.T) {
	r := newRateLimiter(1)
	for i := range 3 * maxRateBuckets {
		r.bucketFor(0, netip.AddrFrom4([4]byte{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)}))
	}
	if n := len(r.current) + len(r.previous); n > 2*maxRateBuckets {
		t.Errorf("%d addresses are remembered", n)
	}
}

func TestRateLimitAddr(t *testing.T) {
	for remote, want := range map[string]string{
		"10.0.0.1:80": "10.0.0.1", "10.0.0.1": "10.0.0.1", "[::ffff:10.0.0.1]:80": "10.0.0.1", "[2001:db8:1:2:3:4:5:6]:80": "2001:db8:1:2::",
		"2001:db8:1:2::9": "2001:db8:1:2::", "[fe80::1%eth0]:80": "fe80::", "pipe": "invalid IP",
	} {
		if got := fmt.Sprint(rateLimitAddr(remote)); got != want {
			t.Errorf("%s is %s, want %s", remote, got, want)
		}
	}
}

type replyCodeSink []locks.Code

func (r *replyCodeSink) Push(reply *locks.Reply) { *r = append(*r, reply.Code) }

// A rate limit refusal keeps its position among the batch's replies: clients that do not number
// their requests rely on the order.
func TestRateLimitRefusalKeepsReplyOrder(t *testing.T) {
	n, err := New(Config{Table: locks.DefaultConfig(), RateLimit: 3})
	if err != nil {
		t.Fatal(err)
	}
	got := new(replyCodeSink)
	s := n.Open(locks.Origin{Remote: "10.0.0.1:1", Transport: "native"}, got)
	defer s.Close()
	var batch []locks.Command
	for _, key := range []string{"a", "b", "c", "d"} {
		batch = append(batch, locks.Command{Op: locks.OpAcquire, Key: []byte(key)})
	}
	s.Do(append(batch, locks.Command{Op: locks.OpRelease, Key: []byte("a"), Token: 1}))
	want := replyCodeSink{locks.Granted, locks.Granted, locks.Granted, locks.LimitRequests, locks.NotHolder}
	if !slices.Equal(*got, want) {
		t.Errorf("answered %v, want %v", *got, want)
	}
	if n := n.Metrics().Replies(locks.LimitRequests); n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
}
