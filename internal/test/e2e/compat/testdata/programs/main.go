// This program uses the Go client and its test server as the previous release's manual describes them.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

var ctx = context.Background()

func main() {
	c, err := client.NewFromEnv(client.WithOwner("compat"))
	expect(err, nil)
	expect(c.Ready(ctx), nil)
	status := c.Status()
	check(status.DefaultLease == 30*time.Second && status.MaxLease == 24*time.Hour, "the status has the server's lease settings")

	for _, use := range []func(*client.Client){handoff, options, blocks, tries, leases, holders, semaphores, pools, byToken, otherClient} {
		use(c)
	}
	expect(c.Close(), nil)
	_, err = c.Acquire(ctx, "closed")
	expect(err, client.ErrClosed)
	expect(client.ErrUpgradeNeeded, errors.ErrUnsupported)
	check(client.EventUnavailable.String() == "unavailable", "the event has its name")
	testServer()
}

func handoff(c *client.Client) {
	contended := make(chan int, 8)
	first := must(c.Acquire(ctx, "handoff", client.WithLease(time.Minute), client.WithLockOwner("request-7"),
		client.WithContended(func(_ *client.Lock, waiters int) { contended <- waiters })))
	_, err := c.TryAcquire(ctx, "handoff")
	expect(err, client.ErrNotAcquired)
	check(strings.Contains(err.Error(), "request-7"), "the error names the holder")
	expect(first.Extend(ctx, time.Hour), nil)
	check(time.Until(first.Until()) > time.Minute, "an extension lengthens the lease")
	expect(first.Extend(ctx, time.Minute), nil)
	check(time.Until(first.Until()) <= time.Minute, "an extension shortens the lease")

	done := make(chan error)
	go func() {
		done <- c.Do(ctx, "handoff", func(_ context.Context, next *client.Lock) error {
			check(next.Token() > first.Token(), "tokens rise")
			return nil
		}, client.WithWait(time.Minute))
	}()
	check(<-contended == 1, "the holder hears of its waiter")
	expect(first.Release(ctx), nil)
	expect(<-done, nil)
	expect(first.Release(ctx), client.ErrReleased)
}

func options(c *client.Client) {
	for _, mode := range []client.AcquireOption{client.Shared(), client.WithSlots(2)} {
		both := client.Locks{must(c.TryAcquire(ctx, "options", mode)), must(c.TryAcquire(ctx, "options", mode))}
		_, err := c.TryAcquire(ctx, "options", client.WithSlots(3))
		expect(err, client.ErrMismatch)
		expect(both.Release(ctx), nil)
	}
	for _, option := range []client.AcquireOption{client.BoundToConnection(), client.WithAutoExtend(), client.WithTicket([16]byte{1})} {
		l := must(c.TryAcquire(ctx, "options", option, client.WithLease(30*time.Second)))
		expect(l.Extend(ctx, time.Minute), nil)
		expect(l.Err(), nil)
		expect(l.Release(ctx), nil)
	}
	all := must(c.AcquireAll(ctx, []string{"options", "options/2"}, client.WithLease(time.Minute)))
	check(len(all) == 2, "both keys are held")
	expect(all.Release(ctx), nil)
}

func blocks(c *client.Client) {
	resigned := errors.New("resigned")
	expect(c.Lead(ctx, "leader", func(context.Context, *client.Lock) error { return resigned }), resigned)

	err := c.Do(ctx, "max-hold", func(ctx context.Context, _ *client.Lock) error {
		<-ctx.Done()
		return nil
	}, client.WithAutoExtend(), client.WithMaxHold(200*time.Millisecond))
	lost, ok := errors.AsType[*client.LostError](err)
	check(ok && lost.Reason == client.LostMaxHold, "the maximum hold ends the work")
}

func tries(c *client.Client) {
	try := func(want client.Outcome, wantErr, workErr error, opts ...client.AcquireOption) {
		outcome, err := c.TryDo(ctx, "job", func(context.Context, *client.Lock) error { return workErr }, opts...)
		expect(err, wantErr)
		check(outcome == want, "the outcome is "+string(want))
	}
	try(client.Failed, os.ErrInvalid, os.ErrInvalid)
	try(client.Done, nil, nil, client.WithHoldAtLeast(10*time.Minute), client.WithLockOwner("request\n7"))
	try(client.Busy, client.ErrNotAcquired, nil)
	check(must(c.Holders(ctx, "job")).Holders[0].Owner == "request_7", "the label is repaired")
	check(client.Unavailable == "unavailable" && client.Lost == "lost", "the outcomes have their names")
}

func leases(c *client.Client) {
	fixed := must(c.Acquire(ctx, "fixed", client.WithLease(time.Second), client.WithoutAutoExtend()))
	<-fixed.Context().Done()

	job := must(c.Acquire(ctx, "delayed"))
	expect(job.ReleaseAfter(ctx, time.Hour), nil)
	_, err := c.TryAcquire(ctx, "delayed")
	expect(err, client.ErrNotAcquired)
	expect(c.Release(ctx, "delayed", job.Token()), nil)
}

func holders(c *client.Client) {
	leader := must(c.Acquire(ctx, "holders", client.WithValue("10.0.0.1:80"), client.WaitThroughOutages()))
	for _, state := range []client.KeyState{must(c.Holders(ctx, "holders")), must(c.OwnHolders(ctx, "holders"))} {
		check(state.Total == 1 && len(state.Holders) == 1 && !state.Shared, "the key has one holder")
		h := state.Holders[0]
		check(h.Owner == "compat" && h.Value == "10.0.0.1:80" && h.Token == leader.Token() && h.Lease > 0 && !h.HasSlot, "the holder is described")
	}
	states := 0
	for state, err := range c.Follow(ctx, "holders") {
		expect(err, nil)
		states++
		if len(state.Holders) == 0 {
			break
		}
		expect(leader.Release(ctx), nil)
	}
	check(states == 2, "a follower sees the holder and then its release")
}

func semaphores(c *client.Client) {
	for want, options := range [][]client.AcquireOption{{client.WithSlots(3)}, {client.WithSlots(2), client.WithResize()}} {
		slot, ok := must(c.TryAcquire(ctx, "resized", options...)).Slot()
		check(ok && slot == want, "a grant has the lowest free slot")
	}
	state := must(c.Holders(ctx, "resized"))
	check(state.Slots == 2 && state.Holders[1].HasSlot && state.Holders[1].Slot == 1, "the lowest limit applies")

	lock := must(c.Acquire(ctx, "weights", client.WithSlots(4), client.WithWeight(3)))
	check(slices.Equal(lock.SlotNumbers(), []int{0, 1, 2}), "the grant has three slots")
	_, err := c.TryAcquire(ctx, "weights", client.WithSlots(4), client.WithWeight(2))
	expect(err, client.ErrNotAcquired)
	state = must(c.Holders(ctx, "weights"))
	holder := state.Holders[0]
	check(state.SlotsUsed == 3 && holder.Weight == 3, "the holder has its weight")
	check(slices.Equal(holder.SlotNumbers(), lock.SlotNumbers()), "the holder has the grant's slots")
	check(holder.Age > 0, "the holder has an age")
}

func pools(c *client.Client) {
	expect(c.Disable(ctx, "phones", "pixel-1", "new battery"), nil)
	lock := must(c.Acquire(ctx, "phones", client.WithResource("pixel-*")))
	check(lock.Resource() == "pixel-2" && must(c.Holders(ctx, "phones")).Holders[0].Resource == "pixel-2", "the enabled match is granted")
	_, err := c.TryAcquire(ctx, "phones", client.WithResource("pixel-1"))
	expect(err, client.ErrNotAcquired)
	expect(c.Enable(ctx, "phones", "pixel-1"), nil)
	check(must(c.TryAcquire(ctx, "phones", client.WithResource("pixel-1"))).Resource() == "pixel-1", "the resource is back")
	check(must(c.TryAcquire(ctx, "phones", client.WithResource("*"))).Resource() == "iphone-1", "the last one is granted")
	_, err = c.TryAcquire(ctx, "phones")
	expect(err, client.ErrMismatch)
}

func byToken(c *client.Client) {
	token := must(c.TryAcquireToken(ctx, "token"))
	if err := c.Decline(ctx, "token", token); err != nil { // the grant stays if the request took another connection
		expect(err, client.ErrNotHeld)
		expect(c.Release(ctx, "token", token), nil)
	}
	token = must(c.TryAcquireToken(ctx, "token", client.WithLease(time.Hour)))
	must(c.ExtendAtLeast(ctx, "token", token, time.Minute))
	check(must(c.Holders(ctx, "token")).Holders[0].Lease > time.Minute, "ExtendAtLeast does not shorten a lease")
	expect(c.Decline(ctx, "token", token), client.ErrNotHeld)
	check(!must(c.TryRelease(ctx, "token", token)), "the release is not in doubt")

	token = must(c.TryAcquireToken(ctx, "token", client.DeclineOnly(), client.WithLease(time.Hour)))
	_, err := c.TryAcquireToken(ctx, "token", client.DeclineOnly())
	expect(err, client.ErrNotAcquired)
	expect(c.Decline(ctx, "token", token), nil) // whichever connection has the grant
	_, err = c.TryAcquire(ctx, "token", client.DeclineOnly())
	check(err != nil && !errors.Is(err, client.ErrNotAcquired), "DeclineOnly is only for TryAcquireToken")
	check(must(c.Holders(ctx, "token")).Total == 0, "the key is free")
}

func otherClient(c *client.Client) {
	var calls atomic.Int32
	authToken := func() string {
		calls.Add(1)
		return "an-auth-token-for-tests"
	}
	other := must(client.New(strings.Split(os.Getenv("HOLDFAST_ADDRS"), ","),
		client.WithAuthTokenFunc(authToken), client.WithoutTLS(), client.WithFollow(client.FollowUnlessTunnelled)))
	l := must(c.Acquire(ctx, "other"))
	got := must(other.Extend(ctx, "other", l.Token(), time.Hour))
	check(got <= time.Hour && got >= time.Hour-30*time.Second, "an extension by token lengthens the lease")
	check(calls.Load() >= 2, "the auth token is asked for in New and for a connection")
	expect(other.Release(ctx, "other", l.Token()), nil)
	expect(other.Release(ctx, "other", l.Token()), client.ErrNotHeld)
	expect(l.Extend(ctx, time.Minute), client.ErrNotHeld)
	<-l.Context().Done()
	expect(other.Close(), nil)
}

func testServer() {
	server := must(holdfasttest.Start(1))
	defer server.Close()
	err := server.Client().Do(ctx, "job", func(context.Context, *client.Lock) error {
		check(len(server.Holders("job")) == 1, "the test server lists the holder")
		server.Expire("job")
		return nil
	})
	expect(err, client.ErrNotHeld)
}

func must[T any](value T, err error) T {
	expect(err, nil)
	return value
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
