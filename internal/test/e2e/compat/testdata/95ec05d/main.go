// This program uses the Go API of release 95ec05d.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"holdfast/client"
)

func main() {
	ctx, lease := context.Background(), client.WithLease(time.Minute)
	c, err := client.New(strings.Split(os.Args[1], ","), client.WithOwner("compat"))
	expect(err, nil)
	expect(c.Ready(ctx), nil)

	contended := make(chan int, 8)
	first, err := c.Acquire(ctx, "go", lease, client.WithContended(func(_ *client.Lock, waiters int) { contended <- waiters }))
	expect(err, nil)
	_, err = c.TryAcquire(ctx, "go")
	expect(err, client.ErrNotAcquired)
	expect(first.Extend(ctx, time.Hour), nil)
	check(time.Until(first.Until()) > time.Minute, "an extension lengthens the lease")
	expect(first.Extend(ctx, time.Minute), nil)
	check(time.Until(first.Until()) <= time.Minute, "an extension shortens the lease")

	done := make(chan error)
	go func() {
		done <- c.Do(ctx, "go", func(_ context.Context, next *client.Lock) error {
			check(next.Token() > first.Token(), "tokens rise")
			return nil
		}, client.WithWait(time.Minute))
	}()
	check(<-contended == 1, "the holder hears of its waiter")
	expect(first.Release(ctx), nil)
	expect(<-done, nil)
	expect(first.Release(ctx), client.ErrReleased)

	for _, mode := range []client.AcquireOption{client.Shared(), client.WithSlots(2)} {
		a, err := c.TryAcquire(ctx, "go", mode)
		expect(err, nil)
		b, err := c.TryAcquire(ctx, "go", mode)
		expect(err, nil)
		_, err = c.TryAcquire(ctx, "go", client.WithSlots(3))
		expect(err, client.ErrMismatch)
		expect(client.Locks{a, b}.Release(ctx), nil)
	}

	for _, option := range []client.AcquireOption{client.BoundToConnection(), client.WithAutoExtend(), client.WithTicket([16]byte{1})} {
		l, err := c.TryAcquire(ctx, "go", option, client.WithLease(30*time.Second))
		expect(err, nil)
		expect(l.Extend(ctx, time.Minute), nil)
		expect(l.Err(), nil)
		expect(l.Release(ctx), nil)
	}

	all, err := c.AcquireAll(ctx, []string{"go", "go/2"}, lease)
	expect(err, nil)
	check(len(all) == 2, "both keys are held")
	expect(all.Release(ctx), nil)

	resigned := errors.New("resigned")
	expect(c.Lead(ctx, "go", func(context.Context, *client.Lock) error { return resigned }), resigned)

	expect(c.Close(), nil)
	_, err = c.Acquire(ctx, "go")
	expect(err, client.ErrClosed)
}

func expect(err, want error) {
	if !errors.Is(err, want) {
		log.Panicf("got error %v, want %v", err, want)
	}
}

func check(ok bool, claim string) {
	if !ok {
		log.Panicf("not true: %s", claim)
	}
}
