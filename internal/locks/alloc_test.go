package locks_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	. "holdfast/internal/locks"
)

// The common operations do not allocate, even when events are recorded.
func TestAllocations(t *testing.T) {
	cases := []struct {
		name  string
		cycle func(c *fixture) func()
	}{
		{"acquire and release", acquireReleaseCycle(Command{Op: OpAcquire, Session: clientSession(1), Key: []byte("jobs")})},
		{"with a long key", acquireReleaseCycle(Command{Op: OpAcquire, Session: clientSession(1), Key: make([]byte, 500)})},
		{"with a ticket", acquireReleaseCycle(Command{Op: OpAcquire, Session: clientSession(1), Key: []byte("jobs"), Ticket: nthTicket(1)})},
		{"bound", acquireReleaseCycle(Command{Op: OpAcquire, Session: clientSession(1), Key: []byte("jobs"), Flags: Bound})},
		{"semaphore", acquireReleaseCycle(Command{Op: OpAcquire, Session: clientSession(1), Key: []byte("jobs"), Slots: 9, Ticket: nthTicket(1)})},
		{"queue and hand over", handoffCycle(Command{Op: OpAcquire, Key: []byte("jobs"), Wait: time.Minute})},
		{"queue and hand over with a ticket", handoffCycle(Command{Op: OpAcquire, Key: []byte("jobs"), Ticket: nthTicket(1)})},
		{"queue and cancel", queueAndCancelCycle},
		{"extend", extendCycle},
		{"expiry", expiryCycle},
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			c := newFixture(t, tombstoneConfig(), 3)
			c.fx.Recorder = &c.fx
			cycle := test.cycle(c)
			for range 100 {
				cycle()
			}
			if n := testing.AllocsPerRun(1000, cycle); n != 0 {
				t.Errorf("%v allocations", n)
			}
		})
	}
}

// doForToken runs a command without copying it, and returns the token of its last reply.
func (c *fixture) doForToken(cmd *Command) Token {
	c.fx.Reset()
	c.Do(c.now, cmd, &c.fx)
	return c.fx.Replies[len(c.fx.Replies)-1].Token
}

func acquireReleaseCycle(acquire Command) func(c *fixture) func() {
	return func(c *fixture) func() {
		release := Command{Op: OpRelease, Session: acquire.Session, Key: acquire.Key}
		return func() {
			release.Token = c.doForToken(&acquire)
			c.doForToken(&release)
		}
	}
}

// handoffCycle returns a cycle in which two clients pass a key back and forth.
func handoffCycle(acquire Command) func(c *fixture) func() {
	return func(c *fixture) func() {
		acquire.Session = clientSession(1)
		release := Command{Op: OpRelease, Key: acquire.Key, Token: c.doForToken(&acquire)}
		holder := 1
		return func() {
			acquire.Session, release.Session = clientSession(3-holder), clientSession(holder)
			acquire.Ticket[15]++ // reusing the holder's ticket would make this a repeat
			c.doForToken(&acquire)
			release.Token = c.doForToken(&release)
			holder = 3 - holder
		}
	}
}

func queueAndCancelCycle(c *fixture) func() {
	k := []byte("jobs")
	c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(1), Key: k, Lease: time.Hour})
	acquire := Command{Op: OpAcquire, Session: clientSession(2), Key: k, Ref: 7, Wait: time.Minute}
	cancel := Command{Op: OpCancel, Session: clientSession(2), Ref: 7}
	return func() {
		c.doForToken(&acquire)
		c.doForToken(&cancel)
	}
}

func extendCycle(c *fixture) func() {
	k := []byte("jobs")
	extend := Command{Op: OpExtend, Session: clientSession(1), Key: k}
	extend.Token = c.expectCode(Granted, Command{Op: OpAcquire, Session: clientSession(1), Key: k}).Token
	return func() {
		c.now++
		c.doForToken(&extend)
	}
}

func expiryCycle(c *fixture) func() {
	acquire := Command{Op: OpAcquire, Session: clientSession(1), Key: []byte("jobs"), Lease: time.Second}
	return func() {
		c.doForToken(&acquire)
		c.now = c.NextDeadline()
		c.fx.Reset()
		c.Advance(c.now, 0, &c.fx)
	}
}

// holdKeys makes client 1 acquire n keys of 16 bytes each.
func (c *fixture) holdKeys(n int, lease time.Duration) (keys [][]byte, tokens []Token) {
	buf := make([]byte, 0, 16*n)
	acquire := Command{Op: OpAcquire, Session: clientSession(1), Lease: lease}
	for i := range n {
		buf = fmt.Appendf(buf, "key-%012d", i)
		acquire.Key = buf[16*i : 16*i+16 : 16*i+16]
		keys = append(keys, acquire.Key)
		tokens = append(tokens, c.doForToken(&acquire))
	}
	return keys, tokens
}

// liveHeap returns the bytes of the reachable objects.
func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// bytesPerKey measures the heap memory per held 16-byte key.
func bytesPerKey(t testing.TB, n int) float64 {
	c := newFixture(t, DefaultConfig(), 2)
	before := liveHeap()
	c.holdKeys(n, time.Hour)
	used := liveHeap() - before
	runtime.KeepAlive(c)
	return used / float64(n)
}

// A held 16-byte key uses at most 200 bytes.
func TestBytesPerKey(t *testing.T) {
	if got := bytesPerKey(t, 200_000); got > 200 {
		t.Errorf("%.0f bytes", got)
	}
}

// bytesAfterBurst measures the heap memory that n locks leave behind when all but the last have been
// released. owner returns the label of the i-th.
func bytesAfterBurst(t *testing.T, n int, owner func(i int) string) float64 {
	c := newFixture(t, DefaultConfig(), 2)
	key := func(i int) []byte { return fmt.Append(nil, "job/", i) }
	before := liveHeap()
	var tokens []Token
	for i := range n {
		acquire := Command{Op: OpAcquire, Session: clientSession(1), Key: key(i), Origin: &Origin{Owner: owner(i)}}
		tokens = append(tokens, c.expectCode(Granted, acquire).Token)
	}
	for i, token := range tokens[:n-1] {
		c.expectCode(Released, Command{Op: OpRelease, Session: clientSession(1), Key: key(i), Token: token})
	}
	left := liveHeap() - before
	if r := c.expectCode(NotGranted, Command{Op: OpAcquire, Session: clientSession(0), Key: key(n - 1), Flags: Try}); r.Holder.Owner != owner(n-1) {
		t.Errorf("the remaining holder is %q, want %q", r.Holder.Owner, owner(n-1))
	}
	return left
}

// A burst of distinct owner labels leaves no memory behind, even while its last label is in use.
func TestOwnerLabelsAreFreedAfterABurst(t *testing.T) {
	const n = 100_000
	shared := bytesAfterBurst(t, n, func(int) string { return "pod" })
	distinct := bytesAfterBurst(t, n, func(i int) string { return fmt.Sprint("pod-", i) })
	if perLabel := (distinct - shared) / n; perLabel > 2 {
		t.Errorf("%.0f bytes remain for each label", perLabel)
	}
}
