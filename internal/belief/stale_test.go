package belief

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
)

// With ack, the active node stops with a grant that it has neither replicated nor answered, so its
// whole state is merged when it returns. No grant that the successor has moved past may come back.
func TestReturningNodeRestoresNoOutdatedGrant(t *testing.T) {
	const away = 12 * sec
	for name, leave := range map[string]func(*world, *process){
		"pause":   func(w *world, p *process) { w.withLock(func() { p.frozenUntil = time.Now().Add(away) }) },
		"restart": func(w *world, p *process) { w.crash(p, away) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, d, ctx := defaultSetup(), newLockedRand(1), context.Background()
				s["mode"], s["JOURNAL"], s["PREEMPT"] = "ack", "always", "false"
				w, stop := newWorld(s, d)
				defer stop()
				time.Sleep(probesBeginAt)
				first, host := w.activeProcess(), w.newHost()
				early := w.connect(host, "via-list", d)
				defer early.Close()
				for _, key := range []string{"expired", "granted-again"} {
					must(early.TryAcquire(ctx, key, client.WithLease(probeLease), client.BoundToConnection()))
				}

				w.withLock(func() {
					for peer := 1; peer < maxNodes; peer++ {
						w.cutUntil[[2]int{first.rank, peer}] = time.Now().Add(3 * sec)
						w.cutUntil[[2]int{host, peer}] = time.Now().Add(time.Hour)
					}
				})
				go early.TryAcquire(ctx, "unanswered", client.WithLease(probeLease))
				time.Sleep(50 * ms)
				w.withLock(func() { w.cutUntil[[2]int{host, first.rank}] = time.Now().Add(time.Hour) })
				leave(w, first)

				time.Sleep(away - 3*sec)
				late := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(1).String())
				defer late.Close()
				for _, key := range []string{"granted-again", "unanswered"} {
					must(0, must(late.TryAcquire(ctx, key)).Release(ctx))
				}

				for began := w.now(); w.now() < began+8*sec; time.Sleep(100 * ms) {
					for _, key := range []string{"expired", "granted-again", "unanswered"} {
						if state := must(late.Holders(ctx, key)); state.Total > 0 {
							t.Fatalf("%q is held again, by token %d", key, state.Holders[0].Token)
						}
					}
				}
				if !w.isSettled() {
					t.Error("the node has not rejoined")
				}
			})
		})
	}
}
