package main

import (
	"context"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

func writeNothing(context.Context, string, uint64) error { return nil }

func expectStatus(t *testing.T, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("status %d, want %d", got, want)
	}
}

func TestLostLock(t *testing.T) {
	server := holdfasttest.New(t)
	tooSlow := func(context.Context, string, uint64) error {
		server.Expire("customers/42")
		return nil
	}
	b := billing{server.Client(), tooSlow, time.Minute}
	expectStatus(t, b.bill(t.Context(), "42", "request-1"), 500)
}

func TestBusyCustomer(t *testing.T) {
	server := holdfasttest.New(t)
	if _, err := server.Client().Acquire(t.Context(), "customers/42"); err != nil {
		t.Fatal(err)
	}
	b := billing{server.Client(), writeNothing, 100 * time.Millisecond}
	expectStatus(t, b.bill(t.Context(), "42", "request-1"), 409)
}

func TestSecondLockIsBusy(t *testing.T) {
	locks := holdfasttest.New(t).Client()
	if _, err := locks.Acquire(t.Context(), "stock"); err != nil {
		t.Fatal(err)
	}
	halfWritten := func(ctx context.Context, _ string, _ uint64) error {
		_, err := locks.TryAcquire(ctx, "stock")
		return err
	}
	b := billing{locks, halfWritten, time.Minute}
	expectStatus(t, b.bill(t.Context(), "42", "request-1"), 500)
}

func TestRequestWaitsForItsCustomer(t *testing.T) {
	server := holdfasttest.New(t)
	b := billing{server.Client(), func(_ context.Context, _ string, token uint64) error {
		if holder := server.Holders("customers/42")[0]; holder.Owner != "request-1" || holder.Token != token {
			t.Errorf("the holder is %+v", holder)
		}
		return nil
	}, time.Minute}
	status := make(chan int, 1)
	err := server.Client().Do(t.Context(), "customers/42", func(context.Context, *client.Lock) error {
		go func() { status <- b.bill(t.Context(), "42", "request-1") }()
		server.WaitQueued("customers/42", 1)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expectStatus(t, <-status, 200)
}

func TestOutage(t *testing.T) {
	server := holdfasttest.New(t)
	server.KillActive()
	b := billing{server.Client(), writeNothing, time.Second}
	expectStatus(t, b.bill(t.Context(), "42", "request-1"), 503)
	server.Restart()
	if err := b.locks.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectStatus(t, b.bill(t.Context(), "42", "request-2"), 200)
}

func TestOutageAfterTheWork(t *testing.T) {
	server := holdfasttest.New(t)
	locks := server.Client(client.WithReleaseRetry(100*time.Millisecond, 10*time.Millisecond))
	b := billing{locks, func(context.Context, string, uint64) error {
		server.KillActive()
		return nil
	}, time.Minute}
	expectStatus(t, b.bill(t.Context(), "42", "request-1"), 200)
}
