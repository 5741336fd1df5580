package belief

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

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
		w.activeProcess().node.Handoff("")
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
