package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

const (
	ms   = time.Millisecond
	mbit = 1e6
)

// transferTime returns how long n bytes take at a rate.
func transferTime(n int, bitRate float64) time.Duration {
	return time.Duration(float64(n) * 8 / bitRate * float64(time.Second))
}

// maxWait is a quarter of the failure-detection timeout, plus the error that whole fragments cause.
func maxWait(bitRate float64) time.Duration {
	return 270*ms + transferTime(3*sentFragmentBytes, bitRate)
}

// A backlog keeps the path busy, but its queue short.
func TestBacklogDoesNotFillTheQueue(t *testing.T) {
	for name, tt := range map[string]struct {
		roundTrip time.Duration
		bitRate   float64
		bytes     int
		rampUp    time.Duration
	}{
		"slow":           {20 * ms, 3 * mbit, 4 << 20, 200 * ms},
		"very slow":      {20 * ms, mbit, 1 << 20, 300 * ms},
		"slow and long":  {400 * ms, 3 * mbit, 4 << 20, 3000 * ms},
		"fast and long":  {100 * ms, 200 * mbit, 16 << 20, 1000 * ms},
		"fast and close": {0, 10_000 * mbit, 16 << 20, 10 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newLinkedPair(t, tt.roundTrip, tt.bitRate)
			took, limit := p.send(tt.bytes), transferTime(tt.bytes, tt.bitRate)+tt.rampUp
			if wait := p.takeLongestWait(); wait > maxWait(tt.bitRate) || took > limit {
				t.Errorf("%s: took %v, of at most %v; data waited up to %v", name, took, limit, wait)
			}
		})
	}
}

// The first message that starts a pacing delay may find the window full, as at the end of a backlog.
func TestPacedMessageWaitsForTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLinkedPair(t, 20*ms, mbit)
		paced := bulkSend(1, &replica.Lost{ID: 7})
		paced.Throttle = true
		for _, send := range []replica.Send{bulkSend(1, chunkMessage(1, minWindowBytes-100)), bulkSend(1, chunkMessage(1, 100)), paced} {
			p.sender.node.transport.Push(send)
			synctest.Wait()
		}
		time.Sleep(time.Second)
		if !slices.Contains(p.receiver.node.owner.takeInputs(), "received 1: 7") {
			t.Error("the message has not arrived")
		}
	})
}

// The window that suited a fast path does not outlast an idle period, and the shortest round trip does
// not outlast a change of the route.
func TestWindowFollowsAChangedPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLinkedPair(t, 2*ms, 1000*mbit)
		p.send(8 << 20)
		time.Sleep(time.Second)
		p.change(2*ms, 3*mbit)
		p.send(2 << 20)
		if wait := p.takeLongestWait(); wait > maxWait(3*mbit) {
			t.Errorf("on a slower path, data waited up to %v", wait)
		}
		p.change(400*ms, 100*mbit)
		if took := p.send(8 << 20); took > 7*time.Second {
			t.Errorf("on a longer path, the transfer took %v", took)
		}
	})
}

// A shaper lets a burst pass at a rate that it does not sustain.
func TestWindowAtMostDoubles(t *testing.T) {
	now := time.Now()
	w := window{sent: minWindowBytes, limit: minWindowBytes, lastSentAt: now}
	w.adjust(w, 250*ms, now.Add(ms))
	if w.limit != 2*minWindowBytes {
		t.Errorf("the limit is %d, want %d", w.limit, 2*minWindowBytes)
	}
}

// A link that is closing gets no more echoes, so it must not wait for its window.
func TestClosingLinkSendsAllQueuedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLinkedPair(t, 20*ms, 100*mbit)
		p.sender.node.transport.Push(bulkSend(1, chunkMessage(1, maxPullBytes)))
		p.sender.node.transport.Push(replica.CloseLink{Link: 1})
		time.Sleep(500 * ms)
		if !slices.Contains(p.receiver.node.owner.takeInputs(), fmt.Sprintf("received 1: 1 with %d bytes", maxPullBytes)) {
			t.Error("the data has not arrived")
		}
	})
}

func TestRoundTripIsMeasured(t *testing.T) {
	for _, want := range []time.Duration{0, 400 * ms} {
		synctest.Test(t, func(t *testing.T) {
			p := newLinkedPair(t, want, 10_000*mbit)
			p.send(minWindowBytes) // causes a probe
			time.Sleep(time.Second)
			linked := p.sender.node.transport.RoundTrip()
			p.receiver.node.kill()
			time.Sleep(time.Second)
			if lost := p.sender.node.transport.RoundTrip(); linked.Truncate(ms) != want || lost.Truncate(ms) != want {
				t.Errorf("%v with the link and %v after it, want %v", linked, lost, want)
			}
		})
	}
}

// A transfer beside the link shares the path with it, and delays neither its heartbeats nor its data.
func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, bitRate = 4 << 20, 3 * mbit
		p := newLinkedPair(t, 20*ms, bitRate)
		began, done := time.Now(), make(chan error)
		go func() {
			_, err := p.sender.node.transport.Throttle(t.Context(), netip.MustParseAddr("192.0.2.1"), &p.path).Write(make([]byte, size))
			done <- err
		}()
		time.Sleep(3 * time.Second)
		if took := p.send(1000); took > maxWait(bitRate)+50*ms {
			t.Errorf("an event took %v", took)
		}
		err := <-done
		if wait, took := p.takeLongestWait(), time.Since(began); err != nil || wait > maxWait(bitRate) || took > transferTime(size, bitRate)+time.Second {
			t.Errorf("took %v; data waited up to %v; error %v", took, wait, err)
		}
	})
}

func TestThrottledWriteEnds(t *testing.T) {
	for want, end := range map[error]func(*Transport, context.CancelFunc){
		context.Canceled: func(_ *Transport, cancel context.CancelFunc) { cancel() },
		errLinkLost:      func(tr *Transport, _ context.CancelFunc) { tr.Push(replica.CloseLink{Link: 1}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newLinkedPair(t, 20*ms, mbit)
			tr := p.sender.node.transport
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(time.Second, func() { end(tr, cancel) })
			if n, err := tr.Throttle(ctx, netip.Addr{}, &p.path).Write(make([]byte, 1<<20)); !errors.Is(err, want) || n > 1<<18 {
				t.Errorf("wrote %d bytes with the error %v, want %v", n, err, want)
			}
		})
	}
}

// connFrom is a connection that only has a remote address.
type connFrom struct {
	net.Conn
	remote string
}

func (c connFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.remote))
}

// A third node's slow link does not delay a transfer, unless the address could be that node's.
func TestThrottleHeedsTheLinkFromTheSameAddress(t *testing.T) {
	for remote, wantCounted := range map[string][2]int64{"192.0.2.1": {1, 0}, "::ffff:192.0.2.2": {0, 1}, "192.0.2.3": {1, 1}} {
		tr := &Transport{links: map[replica.LinkID]*conn{}}
		for id, from := range []string{"192.0.2.1:7621", "192.0.2.2:7621"} {
			c := &conn{raw: connFrom{remote: from}, flow: newFlowControl(time.Second)}
			c.flow.markHeartbeat(1, time.Now())
			tr.links[replica.LinkID(id)] = c
		}
		_, err := tr.Throttle(t.Context(), netip.MustParseAddr(remote), io.Discard).Write([]byte{0})
		counted := [2]int64{tr.links[0].flow.windows[sideTraffic].sent, tr.links[1].flow.windows[sideTraffic].sent}
		if err != nil || counted != wantCounted {
			t.Errorf("%s: the links have counted %v bytes, want %v; error %v", remote, counted, wantCounted, err)
		}
	}
}
