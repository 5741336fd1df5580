package client

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// The round-trip time does not limit the rate of background requests.
func TestManyBackgroundRequestsOnASlowNetwork(t *testing.T) {
	const locks, roundTrip = 5000, 900 * time.Millisecond
	keys := make([]string, locks)
	for i := range keys {
		keys[i] = fmt.Sprint(i + 1)
	}
	for name, tc := range map[string]struct {
		opts []AcquireOption
		then func(h *harness, ls Locks)
		op   wire.Op
		in   time.Duration
	}{
		"extensions":    {[]AcquireOption{WithAutoExtend(), WithLease(6 * time.Second)}, func(*harness, Locks) {}, wire.OpExtend, 2 * time.Second},
		"reattachments": {[]AcquireOption{BoundToConnection()}, func(h *harness, _ Locks) { h.nodes[0].CutAll() }, wire.OpAcquire, 1500 * time.Millisecond},
		"releases":      {nil, func(_ *harness, ls Locks) { ls.releaseInBackground() }, wire.OpRelease, 0},
	} {
		inBubble(t, 1, func(h *harness) {
			s := h.nodes[0]
			respondAfter := func(d time.Duration) { // bypasses the fake table, which is slow with many keys
				s.SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
					token, err := strconv.ParseUint(string(r.Key), 10, 64)
					if err == nil {
						time.AfterFunc(d, func() { c.Reply(r, wire.Reply{Status: wire.Status(r.Op), Token: token, LeaseMS: 6000}) })
					}
					return err == nil
				})
			}
			respondAfter(0)
			h.dial()
			ls, err := h.client.AcquireAll(h.Context(), keys, tc.opts...)
			h.checkErr(err)
			before := len(s.Requests(tc.op))
			respondAfter(roundTrip)
			tc.then(h, ls)
			time.Sleep(tc.in + 100*time.Millisecond)
			if sent := len(s.Requests(tc.op)) - before; sent < locks {
				h.Errorf("%d of %d %s were sent", sent, locks, name)
			}
			time.Sleep(roundTrip)
		})
	}
}
