// This program uses what release 09cad89 added to the Go API.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"holdfast/client"
)

func main() {
	ctx := context.Background()
	expect(os.Setenv("HOLDFAST_ADDRS", os.Args[1]), nil)
	c, err := client.NewFromEnv(client.WithOwner("compat"))
	expect(err, nil)

	leader, err := c.Acquire(ctx, "go", client.WithValue("10.0.0.1:80"), client.WaitThroughOutages())
	expect(err, nil)
	status := c.Status()
	check(status.DefaultLease == 30*time.Second && status.MaxLease == 24*time.Hour, "the status has the server's lease settings")
	for _, holders := range []func(context.Context, string) (client.KeyState, error){c.Holders, c.OwnHolders} {
		state, err := holders(ctx, "go")
		expect(err, nil)
		check(state.Total == 1 && len(state.Holders) == 1 && !state.Shared, "the key has one holder")
		h := state.Holders[0]
		check(h.Owner == "compat" && h.Value == "10.0.0.1:80" && h.Token == leader.Token() && h.Lease > 0 && !h.HasSlot, "the holder is described")
	}
	states := 0
	for state, err := range c.Follow(ctx, "go") {
		expect(err, nil)
		if states++; len(state.Holders) == 0 {
			break
		}
		expect(leader.Release(ctx), nil)
	}
	check(states == 2, "a follower sees the holder and then its release")

	var permits client.Locks
	for want, options := range [][]client.AcquireOption{{client.WithSlots(3)}, {client.WithSlots(2), client.WithResize()}} {
		l, err := c.TryAcquire(ctx, "go", options...)
		expect(err, nil)
		slot, ok := l.Slot()
		check(ok && slot == want, "a grant has the lowest free slot")
		permits = append(permits, l)
	}
	state, err := c.Holders(ctx, "go")
	expect(err, nil)
	check(state.Slots == 2 && state.Holders[1].HasSlot && state.Holders[1].Slot == 1, "the lowest limit applies")
	expect(permits.Release(ctx), nil)

	token, err := c.TryAcquireToken(ctx, "go")
	expect(err, nil)
	if err := c.Decline(ctx, "go", token); err != nil { // the grant stays if the request took another connection
		expect(err, client.ErrNotHeld)
		expect(c.Release(ctx, "go", token), nil)
	}
	token, err = c.TryAcquireToken(ctx, "go", client.WithLease(time.Hour))
	expect(err, nil)
	_, err = c.ExtendAtLeast(ctx, "go", token, time.Minute)
	expect(err, nil)
	state, err = c.Holders(ctx, "go")
	expect(err, nil)
	check(state.Holders[0].Lease > time.Minute, "ExtendAtLeast does not shorten a lease")
	expect(c.Decline(ctx, "go", token), client.ErrNotHeld)
	expect(c.Release(ctx, "go", token), nil)

	job, err := c.Acquire(ctx, "go")
	expect(err, nil)
	expect(job.ReleaseAfter(ctx, time.Hour), nil)
	_, err = c.TryAcquire(ctx, "go")
	expect(err, client.ErrNotAcquired)
	expect(c.Release(ctx, "go", job.Token()), nil)

	expect(client.ErrUpgradeNeeded, errors.ErrUnsupported)
	expect(c.Close(), nil)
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
