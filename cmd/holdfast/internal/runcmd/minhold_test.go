package runcmd

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/supervise"
)

// Closing the client stands for a crash: nothing is extended or released any more.
func TestHoldAtLeastOutlastsACrash(t *testing.T) {
	const hold = time.Minute
	for crashAfter, want := range map[time.Duration]time.Duration{0: hold, 20 * time.Second: hold, 2 * hold: 2*hold + shortLease} {
		synctest.Test(t, func(t *testing.T) {
			f, c := newKeysFixture(t, supervise.OnLostTerm)
			f.flags.holdAtLeast = hold
			if _, err := f.server.Client().Acquire(t.Context(), "c", client.WithLease(10*time.Second)); err != nil {
				t.Fatal(err)
			}
			if err := f.acquire(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			lastGrant := time.Now()
			time.Sleep(crashAfter)
			synctest.Wait()
			c.Close()
			time.Sleep(time.Until(lastGrant.Add(want - shortLease/6 - time.Millisecond)))
			for _, key := range threeKeys {
				if len(f.server.Holders(key)) == 0 {
					t.Errorf("a crash after %v: %q is free before %v", crashAfter, key, want)
				}
			}
			time.Sleep(shortLease / 3)
			f.wantAllFree()
		})
	}
}

// The server's notice of a loss can be missed, and the next extension then shows it.
func TestHoldAtLeastKeepsTheRateOfExtensions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := newKeysFixture(t, supervise.OnLostTerm)
		f.flags.holdAtLeast, f.keys = time.Hour, threeKeys[:1]
		if err := f.acquire(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		before := c.Status().Counters.Extensions
		time.Sleep(shortLease)
		synctest.Wait()
		if got := c.Status().Counters.Extensions - before; got != 6 {
			t.Errorf("%d extensions within one lease, want 6", got)
		}
	})
}
