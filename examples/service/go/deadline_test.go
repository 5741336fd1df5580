package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client/holdfasttest"
)

// A busy customer is no server error, even if the request has less time than the usual wait.
func TestDeadlineBelowTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := holdfasttest.New(t)
		if _, err := server.Client().Acquire(t.Context(), "customers/42"); err != nil {
			t.Fatal(err)
		}
		b := billing{server.Client(), writeNothing, 10 * time.Second}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		expectStatus(t, b.bill(ctx, "42", "request-1"), 409)
		expectStatus(t, b.bill(ctx, "43", "request-2"), 200)
	})
}
