// This program uses what release 25717c1 added to the Go API.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"slices"
	"strings"

	"holdfast/client"
)

func main() {
	ctx := context.Background()
	c, err := client.New(strings.Split(os.Args[1], ","))
	expect(err, nil)

	lock, err := c.Acquire(ctx, "go/weights", client.WithSlots(4), client.WithWeight(3))
	expect(err, nil)
	check(slices.Equal(lock.SlotNumbers(), []int{0, 1, 2}), "the grant has three slots")
	_, err = c.TryAcquire(ctx, "go/weights", client.WithSlots(4), client.WithWeight(2))
	expect(err, client.ErrNotAcquired)

	state, err := c.Holders(ctx, "go/weights")
	expect(err, nil)
	holder := state.Holders[0]
	check(state.SlotsUsed == 3 && holder.Weight == 3, "the holder has its weight")
	check(slices.Equal(holder.SlotNumbers(), lock.SlotNumbers()), "the holder has the grant's slots")
	check(holder.Age > 0, "the holder has an age")
	expect(lock.Release(ctx), nil)

	token, err := c.TryAcquireToken(ctx, "go/weights")
	expect(err, nil)
	inDoubt, err := c.TryRelease(ctx, "go/weights", token)
	expect(err, nil)
	check(!inDoubt, "the release is confirmed")
	state, err = c.Holders(ctx, "go/weights")
	expect(err, nil)
	check(state.Total == 0, "the key is free")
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
