package native

import (
	"bytes"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
	"holdfast/wire"
)

// connectWithoutReading returns a client that reads nothing until startReading is called. Over
// net.Pipe, the server's writes block until then.
func (f *fixture) connectWithoutReading(name string) (c *client, startReading func()) {
	c = &client{t: f.t, nc: f.dial(), name: name, changed: make(chan struct{})}
	c.send(wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(name)})
	f.t.Cleanup(c.close)
	return c, func() { c.wg.Go(c.readLoop) }
}

func withSmallLimits(n *node.Config, c *Config) {
	n.Table.MaxPending = 500
	c.MaxPending = 500
	c.OutputLimit = 2000
}

// A client with many unread replies has its next requests delayed, and the delay ends as soon as it
// reads.
func TestSlowReaderIsThrottled(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		c, startReading := f.connectWithoutReading("deaf")
		c.sendBytes(encodePings(50))
		unread := func() (n int) {
			synctest.Wait()
			f.eachConn(func(c *conn) { n = c.out.limitedBytes })
			return n
		}
		before := unread()
		c.sendBytes(encodePings(1))
		time.Sleep((maxSlowReaderPauses - 1) * time.Millisecond)
		if n := unread(); n != before {
			t.Errorf("%d bytes of answers early, %d before", n, before)
		}
		time.Sleep(time.Millisecond)
		if n := unread(); n <= before {
			t.Errorf("%d bytes of answers after the pause, %d before", n, before)
		}
		c.sendBytes(encodePings(1))
		startReading()
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if n := len(c.takeReplies()); n != 53 {
			t.Errorf("%d answers, the hello's among them", n)
		}
	})
}

// Timeouts of queued acquires do not count toward the output limit, however many occur together.
func TestMassTimeoutDoesNotDisconnect(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		holder := f.connectWithHello("holder")
		holder.send(acquireRequest(1, "k"))
		synctest.Wait()
		c, startReading := f.connectWithoutReading("deaf")
		for id := range uint32(500) {
			r := acquireRequest(id+1, "k")
			r.WaitMS = 1000
			c.send(r)
		}
		time.Sleep(2 * time.Second)
		c.send(wire.Request{Op: wire.OpPing, ID: 1}) // any request makes the server check the output limit
		synctest.Wait()
		startReading()
		synctest.Wait()
		replies := c.takeReplies()
		if len(replies) != 502 {
			t.Fatalf("%d replies", len(replies))
		}
		for i, r := range replies[1:501] {
			if r.Status != wire.StatusNotGranted || r.ID != uint32(i+1) {
				t.Fatalf("reply %d: %v", i, r)
			}
		}
		c.send(wire.Request{Op: wire.OpPing, ID: 1})
		synctest.Wait()
		if got := outcomes(c.takeReplies()); got != "ping pong" {
			t.Errorf("afterwards: %s", got)
		}
	})
}

// Unread timeouts count as pending until they are written, so a client that only queues acquires
// and never reads still reaches a limit.
func TestUnreadTimeoutsCountAsPending(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		logged := newLogRecorder()
		f := startFixture(t, inMemory, withSmallLimits, func(_ *node.Config, c *Config) { c.Logger = slog.New(logged) })
		holder := f.connectWithHello("holder")
		hold := acquireRequest(1, "k")
		hold.LeaseMS = 3_600_000
		holder.send(hold)
		synctest.Wait()
		c, _ := f.connectWithoutReading("deaf")
		largest := 0
		for i := range uint32(10_000) {
			r := acquireRequest(i+1, "k")
			r.WaitMS = 1
			if _, err := c.nc.Write(wire.AppendRequest(nil, &r)); err != nil {
				break
			}
			time.Sleep(time.Millisecond)
			synctest.Wait()
			f.eachConn(func(c *conn) { largest = max(largest, c.out.size) })
		}
		synctest.Wait()
		if !strings.Contains(logged.String(), "responses not read") {
			t.Error("the client was not cut")
		}
		if largest > 500*20+3*2000 {
			t.Errorf("the output held %d bytes", largest)
		}
	})
}

// Advisory pushes are dropped when the output is full, and the connection stays open.
func TestAdvisoryPushesAreDropped(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		c, startReading := f.connectWithoutReading("deaf")
		const grants = 60 // the grants take 1,920 bytes, and the "lost" pushes more than that
		for i := range uint32(grants) {
			r := acquireRequest(i+1, fmt.Sprint("key", i))
			r.LeaseMS = 1000
			c.send(r)
		}
		time.Sleep(2 * time.Second)
		startReading()
		synctest.Wait()
		replies := c.takeReplies()
		lost := 0
		for _, r := range replies {
			if r.Op == wire.OpLost {
				lost++
			}
		}
		if len(replies)-lost != grants+1 || lost >= grants {
			t.Errorf("%d replies and %d pushes", len(replies)-lost, lost)
		}
		c.send(wire.Request{Op: wire.OpPing, ID: 1})
		time.Sleep(time.Millisecond) // the pause of a slow reader
		synctest.Wait()
		if got := outcomes(c.takeReplies()); got != "ping pong" {
			t.Errorf("afterwards: %s", got)
		}
	})
}

// A client that does not read delays no other client, not even one whose release produces its
// grants.
func TestSlowClientDelaysNobody(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory)
		quick := f.connectWithHello("quick")
		slow, startReading := f.connectWithoutReading("slow")
		began := time.Now()
		for range 100 {
			quick.send(acquireRequest(1, "k"))
			token := quick.nextReply().Token
			waiting := acquireRequest(1, "k")
			waiting.LeaseMS = 1
			slow.send(waiting)
			synctest.Wait() // until it is queued, so that the release produces its grant
			quick.send(releaseRequest(2, "k", token))
			if r := quick.nextReply(); r.Status != wire.StatusReleased {
				t.Fatal(r)
			}
		}
		if took := time.Since(began); took > 200*time.Millisecond { // allows for the slow client's leases to expire
			t.Errorf("took %v", took)
		}
		startReading()
		synctest.Wait()
		if n := strings.Count(outcomes(slow.takeReplies()), "granted"); n != 100 {
			t.Errorf("the slow client read %d grants", n)
		}
	})
}

// In ordered mode, any number of refusals behind a queued acquire take one entry, and all are sent
// in order.
func TestRefusalsInOrderedMode(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		holder, c := f.connectWithHello("holder"), f.connectWithHello("c")
		holder.send(acquireRequest(1, "k"))
		token := holder.nextReply().Token
		const sent = 3000
		for range sent {
			r := acquireRequest(0, "k")
			r.WaitMS = 60_000
			c.send(r)
		}
		synctest.Wait()
		if replies := c.takeReplies(); len(replies) != 0 {
			t.Fatalf("answered early: %s", outcomes(replies))
		}
		f.eachConn(func(c *conn) {
			if p := c.pending; p != nil && (p.queuedCount != 500 || len(p.reorder.replies) != 1) {
				t.Errorf("%d queued, %d answers held", p.queuedCount, len(p.reorder.replies))
			}
		})
		holder.send(releaseRequest(2, "k", token))
		time.Sleep(time.Minute)
		synctest.Wait()
		replies := c.takeReplies()
		if len(replies) == 0 {
			t.Fatal("no replies")
		}
		var granted, timedOut, refused int
		for i, r := range replies {
			switch {
			case r.Status == wire.StatusGranted:
				granted++
			case r.Status == wire.StatusNotGranted && refused == 0:
				timedOut++
			case r.Code == wire.CodeLimit:
				refused++
			case r.Op != wire.OpLost:
				t.Fatalf("reply %d: %v", i, r)
			}
		}
		if granted+timedOut != 500 || refused != sent-500 {
			t.Errorf("%d granted, %d timed out, %d refused", granted, timedOut, refused)
		}
	})
}

// In ordered mode, local errors behind a queued acquire are held up to MaxPending. Further ones
// become limit errors, which share one entry.
func TestErrorsInOrderedMode(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, withSmallLimits)
		holder, c := f.connectWithHello("holder"), f.connectWithHello("c")
		holder.send(acquireRequest(1, "k"))
		token := holder.nextReply().Token
		c.send(acquireRequest(0, "k"))
		bad := acquireRequest(0, "k")
		bad.Flags = 1 << 7
		const sent = 2000
		for range sent {
			c.send(bad)
		}
		synctest.Wait()
		f.eachConn(func(c *conn) {
			if p := c.pending; p != nil && (p.queuedCount+p.reorder.heldCount != 500 || len(p.reorder.replies) != 500) {
				t.Errorf("%d queued, %d held, %d answers", p.queuedCount, p.reorder.heldCount, len(p.reorder.replies))
			}
		})
		holder.send(releaseRequest(2, "k", token))
		synctest.Wait()
		codes := map[wire.Code]int{}
		replies := c.takeReplies()
		for _, r := range replies {
			codes[r.Code]++
		}
		if codes[0] != 1 || codes[wire.CodeBadArgument] != 499 || codes[wire.CodeLimit] != sent-499 || replies[0].Code != 0 {
			t.Errorf("answers by code: %v", codes)
		}
	})
}

// Wherever a write stops, the unsent grants are exactly those whose frame was not completely
// written.
func TestUnsentGrants(t *testing.T) {
	var frames []int // the end offset of each grant's frame
	build := func() *output {
		o := new(output)
		frames = frames[:0]
		for i := range uint64(5) {
			o.add(&wire.Reply{Op: wire.OpAcquire, Status: wire.StatusGranted, Key: []byte("k"), Token: i}, countAsOutput)
			frames = append(frames, o.size)
			o.add(&wire.Reply{Op: wire.OpLost, Key: []byte("k"), Token: 99}, uncounted)
		}
		return o
	}
	for written := range build().size {
		o := build()
		o.beginWrite()
		o.advance(written)
		var want, got []uint64
		for i, end := range frames {
			if end > written {
				want = append(want, uint64(i))
			}
		}
		o.forEachUnsentGrant(func(_ []byte, token uint64) { got = append(got, token) })
		if !slices.Equal(got, want) {
			t.Errorf("with %d bytes written: %v, want %v", written, got, want)
		}
		o.discard()
		if o.head != nil || o.tail != nil || o.size != 0 || o.limitedBytes != 0 {
			t.Fatalf("after drop: %+v", o)
		}
	}
}

// Frames never span buffers, and the byte and reply counts return to zero after partial writes.
func TestOutputBuffers(t *testing.T) {
	o := new(output)
	long := bytes.Repeat([]byte("x"), wire.MaxKeyBytes)
	for i := range 100 {
		o.add(&wire.Reply{Op: wire.OpAcquire, Status: wire.StatusNotGranted, ID: uint32(i), Key: long}, accounting(i%3))
	}
	if o.size != 100*(wire.HeaderBytes+len(long)) || o.deferredReplies != 33 {
		t.Fatalf("%d bytes, %d late", o.size, o.deferredReplies)
	}
	var stream []byte
	for o.head != nil {
		b := o.beginWrite()
		n := min(len(b.writing), 1000)
		stream = append(stream, b.data[b.start:][:n]...)
		o.advance(n)
	}
	if o.size != 0 || o.limitedBytes != 0 || o.deferredReplies != 0 || o.tail != nil {
		t.Errorf("left: %+v", o)
	}
	for i := range 100 {
		var r wire.Reply
		n, err := r.Decode(stream)
		if err != nil || n == 0 || r.ID != uint32(i) {
			t.Fatalf("frame %d: %v %v", i, r, err)
		}
		stream = stream[n:]
	}
}

// A frame that exceeds its bound would overrun a small buffer.
func TestFrameSizeBoundCoversEveryField(t *testing.T) {
	for field := range reflect.TypeFor[wire.Reply]().Fields() {
		if field.Type != reflect.TypeFor[[]byte]() {
			continue
		}
		var r wire.Reply
		reflect.ValueOf(&r).Elem().FieldByIndex(field.Index).SetBytes(make([]byte, 510))
		if got := frameSizeBound(&r); got < wire.HeaderBytes+510 {
			t.Errorf("the bound is %d with 510 bytes in %s", got, field.Name)
		}
	}
}
