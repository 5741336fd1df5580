package client_test

import (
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
