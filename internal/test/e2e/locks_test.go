package e2e

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// lockClient acquires and releases locks over one transport, so that a test can run on any
// combination of transports.
type lockClient interface {
	tryAcquire(key string, lease time.Duration) (token uint64, ok bool)
	release(key string, token uint64) (released bool)
}

type nativeLockClient struct{ *harness.Conn }

func (c nativeLockClient) tryAcquire(key string, lease time.Duration) (uint64, bool) {
	r := c.RoundTrip(harness.Try(key, lease))
	return r.Token, r.Status == wire.StatusGranted
}

func (c nativeLockClient) release(key string, token uint64) bool {
	return c.RoundTrip(harness.Release(key, token)).Status == wire.StatusReleased
}

type httpLockClient struct{ *daemon }

func (c httpLockClient) tryAcquire(key string, lease time.Duration) (uint64, bool) {
	a := c.post("/v1/acquire", "key", key, "lease", fmt.Sprint(lease.Seconds()), "try", "true")
	return a.Token, a.Code == 200
}

func (c httpLockClient) release(key string, token uint64) bool {
	return c.post("/v1/release", "key", key, "token", fmt.Sprint(token)).Code == 200
}

// forEachTransportPair runs test with the clients x and y on every pair of transports.
func forEachTransportPair(t *testing.T, test func(t *testing.T, d *daemon, x, y lockClient)) {
	d := startDaemon(t)
	newClient := map[string]func(t *testing.T) lockClient{
		"native": func(t *testing.T) lockClient { return nativeLockClient{harness.Dial(t, d.nativeAddr, "")} },
		"http":   func(t *testing.T) lockClient { return httpLockClient{d} },
	}
	for _, a := range []string{"native", "http"} {
		for _, b := range []string{"native", "http"} {
			t.Run(a+"-"+b, func(t *testing.T) { test(t, d, newClient[a](t), newClient[b](t)) })
		}
	}
}

// A release with an expired, already released or made-up token never affects the current holder.
func TestOnlyTheHoldersTokenReleases(t *testing.T) {
	t.Parallel()
	forEachTransportPair(t, func(t *testing.T, d *daemon, x, y lockClient) {
		key := t.Name()
		t1, ok := x.tryAcquire(key, 100*time.Millisecond)
		if !ok {
			t.Fatal("a free key was refused")
		}
		var t2 uint64
		harness.Poll(d.t, "the lease to end", func() bool { t2, ok = y.tryAcquire(key, time.Minute); return ok })
		if t2 <= t1 {
			t.Errorf("token %d after %d", t2, t1)
		}
		for _, wrong := range []uint64{t1, t2 + 1, t2 + 8, t2 - 8, 1, 1<<63 + 7} {
			if x.release(key, wrong) {
				t.Errorf("release with %d was accepted, %d holds", wrong, t2)
			}
		}
		if _, ok := x.tryAcquire(key, time.Minute); ok {
			t.Error("the key was granted again while it was held")
		}
		if !y.release(key, t2) {
			t.Error("the holder could not release")
		}
		if y.release(key, t2) {
			t.Error("the same token released twice")
		}
	})
}

// Keys are compared as bytes: keys that look alike are distinct, and the same bytes are the same
// key on every transport.
func TestKeysAreBytesOnEveryTransport(t *testing.T) {
	t.Parallel()
	keys := []string{
		"job", "job/", "job/1", "job%2F1", "JOB", "job ", " job", "job\u2028", "caf\u00e9", "cafe\u0301", "\U0001F512",
		"a+b", "a b", "a&b=c", "'\";--", "<script>", strings.Repeat("k", 1024), strings.Repeat("\u00e9", 512),
	}
	forEachTransportPair(t, func(t *testing.T, d *daemon, x, y lockClient) {
		tokens := map[string]uint64{}
		for _, key := range keys {
			token, ok := x.tryAcquire(key, time.Minute)
			if !ok {
				t.Fatalf("key %q was refused while only others were held", key)
			}
			tokens[key] = token
		}
		for _, key := range keys {
			if _, ok := y.tryAcquire(key, time.Minute); ok {
				t.Errorf("key %q was granted twice", key)
			}
			if a := d.get("/v1/lock", "key", key); a.Key != key || len(a.Holders) != 1 || a.Holders[0].Token != tokens[key] {
				t.Errorf("key %q is shown as %s", key, a.Body)
			}
		}
		for _, key := range keys {
			if !y.release(key, tokens[key]) {
				t.Errorf("key %q was not released", key)
			}
		}
	})
}

// Every transport rejects the same invalid keys, the length limit counts bytes, and oversized
// requests retain no memory.
func TestInvalidKeysAreRejected(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	for _, key := range []string{
		"", strings.Repeat("k", 1025), strings.Repeat("\u00e9", 512) + "x", "a\x00b", "a\r\nb", "a\tb", "\x7f", "\xff", "a\xc3", "\xed\xa0\x80",
	} {
		if a := d.post("/v1/acquire", "key", key, "lease", "30", "try", "1"); a.Code != 400 || !strings.Contains(a.Detail, "key") {
			t.Errorf("HTTP, key %.20q: %d %s", key, a.Code, a.Body)
		}
		c := harness.Dial(t, d.nativeAddr, "")
		c.Write(frameWithKey(key))
		r := c.Read()
		if r.Status != wire.StatusError || r.Code != wire.CodeMalformed && r.Code != wire.CodeBadArgument {
			t.Errorf("native, key %.20q: got the response %c %d %s", key, r.Status, r.Code, r.Message)
		}
	}
	before := d.residentKB()
	for range 20 {
		c, err := net.Dial("tcp", d.nativeAddr)
		if err != nil {
			t.Fatal(err)
		}
		c.Write(append([]byte{0xff, 0xff, 0xff, 0xff}, make([]byte, 1<<20)...))
		c.Close()
		r, err := d.httpClient.Post(d.baseURL+"/v1/acquire", "application/json", strings.NewReader(`{"key":"`+strings.Repeat("k", 1<<20)+`"}`))
		if err == nil {
			if r.StatusCode != 413 {
				t.Errorf("a body of a megabyte got the response %d", r.StatusCode)
			}
			r.Body.Close()
		}
	}
	if grown := d.residentKB() - before; grown > 10<<10 {
		t.Errorf("memory grew by %d KB", grown)
	}
	if a := d.get("/v1/node"); a.Keys != 0 {
		t.Errorf("%d keys exist after only invalid requests", a.Keys)
	}
}

// frameWithKey builds an acquire frame by hand, so that it can carry a key that the codec would not
// encode.
func frameWithKey(key string) []byte {
	valid := wire.AppendRequest(nil, &wire.Request{Op: wire.OpAcquire, Flags: wire.FlagTry, ID: 7})
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(valid)-4+len(key)))
	frame = append(frame, valid[4:6]...)
	frame = binary.BigEndian.AppendUint16(frame, uint16(len(key)))
	frame = append(append(frame, valid[8:12]...), key...)
	return append(frame, valid[12:]...)
}

// The maximum lease is accepted; anything longer or malformed is rejected.
func TestLeaseBounds(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	if a := d.post("/v1/acquire", "key", "day", "lease", "86400"); a.Code != 200 {
		t.Errorf("the longest lease was refused: %s", a.Body)
	}
	if a := d.get("/v1/lock", "key", "day"); a.Holders[0].Lease < 86300 || a.Holders[0].Lease > 86400 {
		t.Errorf("the longest lease is shown as %v s", a.Holders[0].Lease)
	}
	for _, lease := range []string{
		"86400.001", "2147483648", "4294967296", "9007199254740992", "9223372036854775807", "18446744073709551615",
		"18446744073709551616", "1e308", "-1", "NaN", "Infinity", "null", "true", "{}",
	} {
		if a := d.post("/v1/acquire", "key", "k"+lease, "lease", lease); a.Code != 400 || !strings.Contains(a.Detail, "lease") {
			t.Errorf("lease %s: %d %s", lease, a.Code, a.Body)
		}
	}
	c := harness.Dial(t, d.nativeAddr, "")
	r := harness.Acquire("k", 0)
	for _, ms := range []uint32{86_400_001, 1 << 31, 1<<32 - 1} {
		r.LeaseMS = ms
		if got := c.RoundTrip(r); got.Code != wire.CodeBadArgument {
			t.Errorf("lease %d ms: %c %d %s", ms, got.Status, got.Code, got.Message)
		}
	}
	if a := d.get("/v1/node"); a.Keys != 1 {
		t.Errorf("%d keys exist, want 1", a.Keys)
	}
}

// A client that disconnects while waiting is never granted the key; the next waiter gets it
// immediately.
func TestDisconnectedWaiterIsNotGranted(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	vanish := map[string]func(t *testing.T, key string) (disconnect func()){
		"fin": func(t *testing.T, key string) func() {
			c := harness.Dial(t, d.nativeAddr, "")
			c.Send(harness.Acquire(key, time.Hour))
			return func() { c.Net.Close() }
		},
		"rst": func(t *testing.T, key string) func() {
			c := harness.Dial(t, d.nativeAddr, "")
			c.Send(harness.Acquire(key, time.Hour))
			return c.Reset
		},
		"half-close": func(t *testing.T, key string) func() {
			c := harness.Dial(t, d.nativeAddr, "")
			c.Send(harness.Acquire(key, time.Hour))
			return func() { c.Net.(*net.TCPConn).CloseWrite() }
		},
		"http": func(t *testing.T, key string) func() {
			ctx, abort := context.WithCancel(t.Context())
			req, _ := http.NewRequestWithContext(ctx, "POST", d.baseURL+"/v1/acquire?key="+key+"&lease=3600&wait=40", nil)
			var wg sync.WaitGroup
			wg.Go(func() {
				if r, err := d.httpClient.Do(req); err == nil {
					r.Body.Close()
				}
			})
			return func() { abort(); wg.Wait() }
		},
		"http-poll": func(t *testing.T, key string) func() { // the client never learned its ticket, so there is no grace period
			ctx, abort := context.WithCancel(t.Context())
			req, _ := http.NewRequestWithContext(ctx, "POST", d.baseURL+"/v1/acquire?key="+key+"&lease=3600&poll=40", nil)
			var wg sync.WaitGroup
			wg.Go(func() {
				if r, err := d.httpClient.Do(req); err == nil {
					r.Body.Close()
				}
			})
			return func() { abort(); wg.Wait() }
		},
	}
	for name, begin := range vanish {
		t.Run(name, func(t *testing.T) {
			x, z := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
			token := x.MustAcquire(name, time.Hour)
			disconnect := begin(t, name)
			d.awaitWaiters(name, 1)
			z.Send(harness.Acquire(name, time.Hour))
			d.awaitWaiters(name, 2)
			disconnect()
			d.awaitWaiters(name, 1)
			x.RoundTrip(harness.Release(name, token))
			if r := z.Read(); r.Status != wire.StatusGranted {
				t.Errorf("the next waiter got the response %c", r.Status)
			}
		})
	}
}

// A thousand waiters that disconnect together do not block the waiter behind them.
func TestThousandDisconnectedWaiters(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	x, z := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
	token := x.MustAcquire("k", time.Hour)
	var gone []*harness.Conn
	for range 1000 {
		c := harness.Dial(t, d.nativeAddr, "")
		c.Send(harness.Acquire("k", time.Hour))
		gone = append(gone, c)
	}
	d.awaitWaiters("k", 1000)
	z.Send(harness.Acquire("k", time.Hour))
	d.awaitWaiters("k", 1001)
	for _, c := range gone {
		c.Reset()
	}
	d.awaitWaiters("k", 1) // a grant that is written before its socket's reset arrives would last for the lease
	x.RoundTrip(harness.Release("k", token))
	if r := z.Read(); r.Status != wire.StatusGranted {
		t.Errorf("the waiter behind them got the response %c", r.Status)
	}
}

// A waiter that disconnects just as it is granted does not block the key. If the grant was already
// written to its socket, the server cannot know that it was never read, so the key is freed when
// the lease expires.
func TestWaiterDisconnectsDuringGrant(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	x, z := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
	for round := range 300 {
		key := fmt.Sprint("k", round)
		token := x.MustAcquire(key, time.Hour)
		y := harness.Dial(t, d.nativeAddr, "")
		y.Send(harness.Acquire(key, 50*time.Millisecond))
		y.Ping()
		z.Send(harness.Acquire(key, time.Hour))
		z.Ping()
		var wg sync.WaitGroup
		wg.Go(func() { x.RoundTrip(harness.Release(key, token)) })
		for range round % 7 * 200 {
			_ = strconv.Itoa(round) // vary the timing of the race
		}
		y.Reset()
		if r := z.Read(); r.Status != wire.StatusGranted {
			t.Fatalf("round %d: got the response %c", round, r.Status)
		}
		wg.Wait()
	}
}

// A waiter with a ticket keeps its queue position for the grace period, and a retry returns the
// grant whose response was lost.
func TestTicketsSurviveTheirConnection(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "HOLDFAST_REATTACH_GRACE=5s")
	x := harness.Dial(t, d.nativeAddr, "")
	token := x.MustAcquire("k", time.Hour)

	y, z := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
	r := harness.Acquire("k", time.Hour)
	r.Ticket = randomTicket()
	y.Send(r)
	d.awaitWaiters("k", 1)
	z.Send(harness.Acquire("k", time.Hour))
	d.awaitWaiters("k", 2)
	y.Reset()
	y = harness.Dial(t, d.nativeAddr, "")
	r.Flags = wire.FlagRetry
	id := y.Send(r)
	y.Ping()
	x.RoundTrip(harness.Release("k", token))
	got := y.Read()
	if got.Status != wire.StatusGranted || got.ID != id {
		t.Fatalf("the ticket lost its queue position: response %c to request %d", got.Status, got.ID)
	}
	y.Reset() // as if the reply had been lost
	y = harness.Dial(t, d.nativeAddr, "")
	if again := y.RoundTrip(r); again.Status != wire.StatusGranted || again.Token != got.Token {
		t.Errorf("the repeat got the response %c with token %d, want token %d", again.Status, again.Token, got.Token)
	}
	z.ExpectSilence(50 * time.Millisecond)
	y.RoundTrip(harness.Release("k", got.Token))
	zGot := z.Read()
	if zGot.Status != wire.StatusGranted || zGot.Token <= got.Token {
		t.Errorf("the next waiter got %c %d", zGot.Status, zGot.Token)
	}

	// A waiter that does not reconnect within the grace period is removed.
	w := harness.Dial(t, d.nativeAddr, "")
	r.Ticket, r.Flags = randomTicket(), 0
	w.Send(r)
	d.awaitWaiters("k", 1)
	w.Reset()
	d.awaitWaiters("k", 0)
	if a := d.get("/v1/lock", "key", "k"); len(a.Holders) != 1 || a.Holders[0].Token != zGot.Token {
		t.Errorf("after the grace: %s", a.Body)
	}
}

// An acquire with default options provides mutual exclusion.
func TestDefaultAcquireIsExclusive(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	const clients, rounds = 32, 60
	counter := 0 // guarded only by the Holdfast lock "counter"
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			c := harness.Dial(t, d.nativeAddr, "")
			for range rounds {
				r := c.RoundTrip(wire.Request{Op: wire.OpAcquire, Key: []byte("counter")})
				counter++
				c.RoundTrip(harness.Release("counter", r.Token))
			}
		})
	}
	wg.Wait()
	if counter != clients*rounds {
		t.Errorf("counted %d, want %d", counter, clients*rounds)
	}
}

// Closing a connection releases no locks, neither its own nor those of other clients.
func TestHoldsOutliveTheirConnection(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	x, y := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
	tx, ty := x.MustAcquire("x", time.Hour), y.MustAcquire("y", time.Hour)
	x.Send(harness.Acquire("y", time.Hour))
	d.awaitWaiters("y", 1)
	x.Reset()
	d.awaitWaiters("y", 0)
	if r := y.RoundTrip(harness.Try("x", time.Hour)); r.Status != wire.StatusNotGranted {
		t.Errorf("the lock of a client that is gone got the response %c", r.Status)
	}
	if r := y.RoundTrip(harness.Release("x", tx)); r.Status != wire.StatusReleased {
		t.Errorf("its token was refused on another connection: %c", r.Status)
	}
	if r := y.RoundTrip(harness.Release("y", ty)); r.Status != wire.StatusReleased {
		t.Errorf("the other lock got the response %c", r.Status)
	}
}

// After many keys are acquired and released, the key count is zero and the server returns its
// memory.
func TestReleasedKeysFreeMemory(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	c := harness.Dial(t, d.nativeAddr, "")
	before := d.residentKB()
	pump := func(n int, request func(i int) wire.Request, reply func(i int, r wire.Reply)) {
		const depth = 1000
		for at := 0; at < n; at += depth {
			var frames []byte
			for i := at; i < at+depth; i++ {
				r := request(i)
				r.ID = uint32(i + 1)
				frames = wire.AppendRequest(frames, &r)
			}
			c.Write(frames)
			for range depth {
				r := c.Read()
				reply(int(r.ID-1), r)
			}
		}
	}
	const keys = 200_000
	tokens := make([]uint64, keys)
	name := func(i int) string { return fmt.Sprintf("a key of some length, number %06d", i) }
	pump(keys, func(i int) wire.Request { return harness.Acquire(name(i), time.Hour) }, func(i int, r wire.Reply) { tokens[i] = r.Token })
	if a := d.get("/v1/node"); a.Keys != keys {
		t.Errorf("%d keys exist, want %d", a.Keys, keys)
	}
	full := d.residentKB()
	pump(keys, func(i int) wire.Request { return harness.Release(name(i), tokens[i]) }, func(i int, r wire.Reply) {
		if r.Status != wire.StatusReleased {
			t.Errorf("release of %s: %c", name(i), r.Status)
		}
	})
	if a := d.get("/v1/node"); a.Keys != 0 {
		t.Errorf("%d keys are left", a.Keys)
	}
	harness.Poll(d.t, "memory to return", func() bool {
		return d.residentKB() < before+(full-before)/2
	})
	t.Logf("resident: %d KB before, %d with %d keys, %d after", before, full, keys, d.residentKB())
}

// A graceful shutdown responds to every waiter and exits with code 0.
func TestShutdownRespondsToAllWaiters(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	x := harness.Dial(t, d.nativeAddr, "")
	x.MustAcquire("k", time.Hour)
	var waiting []*harness.Conn
	for range 100 {
		c := harness.Dial(t, d.nativeAddr, "")
		c.Send(harness.Acquire("k", time.Hour))
		waiting = append(waiting, c)
	}
	polls := make(chan httpResponse, 20)
	for range cap(polls) {
		go func() { polls <- d.post("/v1/acquire", "key", "k", "lease", "30", "wait", "40") }()
	}
	d.awaitWaiters("k", len(waiting)+cap(polls))
	if code := d.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	for range cap(polls) {
		if a := <-polls; a.Code != 503 {
			t.Errorf("a long poll got the response %d %s", a.Code, a.Body)
		}
	}
	for _, c := range waiting {
		if r := c.Read(); r.Op != wire.OpAcquire || r.Status != wire.StatusMoved || len(r.Addr) != 0 {
			t.Errorf("a waiter got the response %c %c %q", r.Op, r.Status, r.Addr)
		}
	}
}

func randomTicket() (t wire.Ticket) {
	rand.Read(t[:])
	return t
}
