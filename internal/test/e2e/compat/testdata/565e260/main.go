// This program uses what release 565e260 added to the Go API.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"

	"holdfast/client"
)

func main() {
	ctx := context.Background()
	c, err := client.New(strings.Split(os.Args[1], ","), client.WithOwner("service"))
	expect(err, nil)

	lock, err := c.Acquire(ctx, "go/label", client.WithLockOwner("request-7"))
	expect(err, nil)
	state, err := c.Holders(ctx, "go/label")
	expect(err, nil)
	check(state.Holders[0].Owner == "request-7", "the holder has the acquire's label")
	_, err = c.TryAcquire(ctx, "go/label")
	expect(err, client.ErrNotAcquired)
	check(strings.Contains(err.Error(), "request-7"), "the error names the holder")
	check(client.EventUnavailable.String() == "unavailable", "the event has its name")
	expect(lock.Release(ctx), nil)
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
