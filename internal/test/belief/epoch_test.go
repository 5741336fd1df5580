package belief

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/wire"
)

// exchange sends a hello with options and then r to the active node, and closes the connection after the reply.
func (w *world) exchange(options wire.Options, r wire.Request) (reply wire.Reply) {
	c := must(w.dial(w.ctx, w.newHost(), nil, w.nativeAddr(w.activeProcess().rank).String()))
	defer c.Close()
	must(c.Write(wire.AppendRequest(wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version, Options: options}), &r)))
	time.Sleep(sec)
	data := make([]byte, 4096)
	for data = data[:must(c.Read(data))]; len(data) > 0; {
		data = data[must(reply.Decode(data)):]
	}
	return reply
}

// A released client would take the field before the epoch for a slot number.
func TestEpochIsSentOnRequestAndConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := defaultSetup()
		s["PREEMPT"] = "false"
		w, stop := newWorld(s, newLockedRand(1), io.Discard)
		defer stop()
		time.Sleep(probesBeginAt)
		r := wire.Request{Op: wire.OpAcquire, ID: 1, Key: []byte("k"), Flags: wire.FlagBound | wire.FlagTry, LeaseMS: 600_000, Ticket: wire.Ticket{1}}
		if got := w.exchange(wire.OptionEpochs, r); got.Status != wire.StatusGranted || got.Epoch != 0 {
			t.Fatalf("the first grant: %v", got)
		}
		w.activeProcess().node.Switchover("")
		time.Sleep(sec)
		r.Flags, r.Attempt = r.Flags|wire.FlagRetry, wire.AttemptFindOnly
		if got := w.exchange(0, r); got.Status != wire.StatusGranted || got.Epoch != 0 || got.HasSlot {
			t.Errorf("without EPOCHS: %v", got)
		}
		time.Sleep(2 * w.grace())
		if r.Epoch = w.exchange(wire.OptionEpochs, r).Epoch; r.Epoch == 0 {
			t.Fatal("with EPOCHS: no grant with an epoch")
		}
		if got := w.exchange(wire.OptionEpochs, r); got.Status != wire.StatusGranted || got.Epoch != 0 {
			t.Errorf("the confirmation: %v", got)
		}
		time.Sleep(w.grace() + checkSlack)
		if view, _ := w.viewKey("k"); view.HoldersTotal != 0 {
			t.Error("the lock has outlasted its last connection")
		}
	})
}

// A wait ends as busy and on time, whether that is within the new active node's grace for leases or after it.
func TestWaitAcrossASwitchoverEndsOnTime(t *testing.T) {
	const wait = 3 * sec
	for _, mode := range []string{"async", "ack", "raft"} {
		for _, left := range []time.Duration{400 * ms, 1900 * ms, 2500 * ms} {
			synctest.Test(t, func(t *testing.T) {
				s := defaultSetup()
				s["mode"], s["PREEMPT"] = mode, "false"
				w, stop := newWorld(s, newLockedRand(1), io.Discard)
				defer stop()
				time.Sleep(probesBeginAt)
				first := w.activeProcess()
				c := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(0).String(), w.nativeAddr(1).String(), w.nativeAddr(2).String())
				defer c.Close()
				must(c.TryAcquireToken(w.ctx, "k", client.WithLease(probeLease)))

				time.AfterFunc(wait-left, func() { first.node.Switchover("") })
				began := w.now()
				_, err := c.Acquire(w.ctx, "k", client.WithWait(wait))
				took := w.now() - began
				if !errors.Is(err, client.ErrNotAcquired) || errors.Is(err, client.ErrNoActive) || took < wait || took > wait+200*ms {
					t.Errorf("%s, %v after a switchover: a wait of %v ends after %v with: %v", mode, left, wait, took, err)
				}
				if w.activeProcess() == first {
					t.Errorf("%s: there was no switchover", mode)
				}
			})
		}
	}
}
