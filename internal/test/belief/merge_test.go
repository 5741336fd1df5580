package belief

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
)

// inAckCluster runs a scenario on three nodes with ack, of which n0 is active.
func inAckCluster(t *testing.T, play func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		s := defaultSetup()
		s["mode"], s["JOURNAL"], s["PREEMPT"] = "ack", "always", "false"
		w, stop := newWorld(s, newLockedRand(1), io.Discard)
		defer stop()
		time.Sleep(probesBeginAt)
		play(t, w)
		if !w.isSettled() {
			t.Error("the cluster has not recovered")
		}
	})
}

// cut stops the traffic from a host to others for d.
func (w *world) cut(d time.Duration, from int, to ...int) {
	w.withLock(func() {
		for _, other := range to {
			w.cutUntil[[2]int{from, other}] = time.Now().Add(d)
		}
	})
}

func (w *world) freeze(rank int, d time.Duration) {
	w.withLock(func() { w.procs[rank].frozenUntil = time.Now().Add(d) })
}

// The active node is paused with events that it has neither replicated nor answered.
func TestPausedNodeRestoresNoOutdatedGrant(t *testing.T) {
	inAckCluster(t, func(t *testing.T, w *world) {
		ctx, host, long := context.Background(), w.newHost(), client.WithLease(probeLease)
		early := w.newClient(host, client.FollowAny, w.nativeAddr(0).String())
		defer early.Close()
		must(early.TryAcquire(ctx, "bound", long, client.BoundToConnection()))
		token := must(early.TryAcquireToken(ctx, "extended", client.WithLease(2*sec)))
		must(early.TryAcquire(ctx, "kept", long))

		w.cut(3*sec, 0, 1, 2)
		go early.TryAcquire(ctx, "unanswered", long)
		go early.ExtendAtLeast(ctx, "extended", token, probeLease)
		time.Sleep(50 * ms)
		w.cut(time.Hour, host, 0, 1, 2)
		w.freeze(0, 12*sec)

		time.Sleep(9 * sec)
		late := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(1).String())
		defer late.Close()
		for range 80 {
			for key, want := range map[string]int{"bound": 0, "extended": 0, "unanswered": 0, "kept": 1} {
				if state := must(late.Holders(ctx, key)); state.Total != want {
					t.Fatalf("at %v, %q has the holders %+v", w.now(), key, state.Holders)
				}
			}
			time.Sleep(100 * ms)
		}
	})
}

// A node that is paused just as a partition heals steps down, but has answered grants that the other
// side lacks. They survive, even on a key that the other side has used meanwhile.
func TestPausedNodeKeepsAnsweredGrants(t *testing.T) {
	for _, rank := range []int{0, 1} {
		for _, sinceHeal := range []time.Duration{-700 * ms, -50 * ms, ms, 3 * ms, 8 * ms} {
			inAckCluster(t, func(t *testing.T, w *world) {
				ctx, heal := context.Background(), time.Now().Add(8*sec)
				w.cut(8*sec, 0, 1, 2)
				w.cut(8*sec, 1, 0)
				w.cut(8*sec, 2, 0)
				time.Sleep(4 * sec)
				here := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(rank).String())
				defer here.Close()
				there := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(1-rank).String())
				defer there.Close()
				held := must(here.TryAcquire(ctx, "k", client.WithLease(probeLease)))
				must(0, must(there.TryAcquire(ctx, "k")).Release(ctx))

				time.Sleep(time.Until(heal.Add(sinceHeal)))
				w.freeze(rank, 750*ms)
				time.Sleep(8 * sec)
				if state := must(there.Holders(ctx, "k")); state.Total != 1 || state.Holders[0].Token != held.Token() {
					t.Errorf("n%d paused %v after the heal: the holders are %+v, want token %d", rank, sinceHeal, state.Holders, held.Token())
				}
			})
		}
	}
}

// splitAfterGrant isolates n0 for 20 s, lets a client use it, and then cuts that client off from n0, so
// that it moves to n1. It reports whether the key k is held after the merge.
func (w *world) splitAfterGrant(use func(c *client.Client, host int)) (held bool) {
	host := w.newHost()
	c := w.newClient(host, client.FollowAny, w.nativeAddr(0).String(), w.nativeAddr(1).String(), w.nativeAddr(2).String())
	defer c.Close()
	must(0, c.Ready(w.ctx))
	w.cut(20*sec, 0, 1, 2)
	w.cut(20*sec, 1, 0)
	w.cut(20*sec, 2, 0)
	use(c, host)
	w.cut(15*sec, host, 0)
	w.cut(15*sec, 0, host)
	_, _ = c.TryAcquire(w.ctx, "other work")
	time.Sleep(35 * sec)
	view, _ := w.viewKey("k")
	return view.HoldersTotal > 0
}

func TestMergeEndsACancelledGrant(t *testing.T) {
	inAckCluster(t, func(t *testing.T, w *world) {
		if w.splitAfterGrant(func(c *client.Client, host int) {
			time.Sleep(3 * sec) // n0 now responds without a standby
			must(c.TryAcquire(w.ctx, "answers the challenge"))
			w.cut(15*sec, 0, host)
			ctx, cancel := context.WithCancel(w.ctx)
			time.AfterFunc(50*ms, func() {
				w.cut(15*sec, host, 0)
				cancel()
			})
			if _, err := c.Acquire(ctx, "k", client.WithLease(probeLease)); err == nil {
				t.Error("the grant has arrived")
			}
			if view, _ := w.viewKey("k"); view.HoldersTotal == 0 {
				t.Error("n0 has not granted the key")
			}
		}) {
			t.Error("the key is still held")
		}
	})
}

// After a dropped connection, a client also looks up the tickets of its last grants, once it has stopped
// holding them. Others may still rely on such a grant.
func TestMergeKeepsAGrantThatWasPassedOn(t *testing.T) {
	inAckCluster(t, func(t *testing.T, w *world) {
		if !w.splitAfterGrant(func(c *client.Client, _ int) {
			l := must(c.Acquire(w.ctx, "k", client.WithLease(6*sec)))
			other := w.newClient(w.newHost(), client.FollowConfigured, w.nativeAddr(0).String())
			defer other.Close()
			must(other.ExtendAtLeast(w.ctx, "k", l.Token(), probeLease))
		}) {
			t.Error("the key is free")
		}
	})
}

// The active node crashes with a grant that only its journal has. The client repeats the acquire and
// releases the second grant, all within the clocks' tolerance.
func TestMergeEndsTheFirstGrantOfARepeatedAcquire(t *testing.T) {
	inAckCluster(t, func(t *testing.T, w *world) {
		c := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(0).String(), w.nativeAddr(1).String())
		defer c.Close()
		must(c.TryAcquire(w.ctx, "answers the challenge"))
		active := w.activeProcess()
		w.withLock(func() {
			for _, c := range w.conns {
				for _, l := range []*lane{&c.out, &c.peer.out} {
					l.discards = l.sender == active
				}
			}
		})
		time.AfterFunc(50*ms, func() { w.crash(active, 10*sec) })
		l := must(c.Acquire(w.ctx, "k", client.WithLease(probeLease)))
		must(0, l.Release(w.ctx))
		time.Sleep(15 * sec)
		if view, _ := w.viewKey("k"); view.HoldersTotal > 0 {
			t.Error("the first grant holds the key")
		}
	})
}
