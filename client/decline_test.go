package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

// Only the grant's own connection can decline it, whichever of them the next request would take.
func TestDeclineWithSeveralConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := holdfasttest.New(t), t.Context()
		c := s.Client() // a single address gets two connections
		time.Sleep(time.Second)
		for i := range 12 {
			token, err := c.TryAcquireToken(ctx, "jobs")
			if err != nil {
				t.Fatal(err)
			}
			for range i % 3 {
				c.Holders(ctx, "jobs")
			}
			if err := c.Decline(ctx, "jobs", token); err != nil {
				t.Fatalf("round %d: %v", i, err)
			}
		}
		token, _ := c.TryAcquireToken(ctx, "jobs")
		c.ExtendAtLeast(ctx, "jobs", token, time.Second)
		if err := c.Decline(ctx, "jobs", token); !errors.Is(err, client.ErrNotHeld) || len(s.Holders("jobs")) != 1 {
			t.Errorf("a grant that was extended: %v", err)
		}
	})
}

// The grant of an acquire that is given up is released, unless someone has extended it meanwhile.
func TestDeclineOnly(t *testing.T) {
	for _, extended := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := holdfasttest.New(t)
			c, other := s.Client(), s.Client()
			if _, err := c.TryAcquire(t.Context(), "jobs", client.DeclineOnly()); err == nil {
				t.Error("TryAcquire accepts the option")
			}
			time.Sleep(time.Second)
			s.SetDelay(500 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			if _, err := c.TryAcquireToken(ctx, "jobs", client.DeclineOnly()); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			if extended {
				other.ExtendAtLeast(t.Context(), "jobs", s.Holders("jobs")[0].Token, time.Second)
			}
			time.Sleep(10 * time.Second)
			if held := len(s.Holders("jobs")) == 1; held != extended {
				t.Errorf("extended: %v; held: %v", extended, held)
			}
		})
	}
}
