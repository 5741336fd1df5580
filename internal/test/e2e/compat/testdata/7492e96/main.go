// This program uses what release 7492e96 added to the Go API.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/client"
)

func main() {
	ctx := context.Background()
	var calls atomic.Int32
	c, err := client.New(strings.Split(os.Args[1], ","), client.WithAuthTokenFunc(func() string {
		calls.Add(1)
		return "an-auth-token-for-tests"
	}))
	expect(err, nil)

	token, err := c.TryAcquireToken(ctx, "go", client.DeclineOnly(), client.WithLease(time.Hour))
	expect(err, nil)
	check(calls.Load() >= 2, "the auth token is asked for in New and for a connection")
	_, err = c.TryAcquireToken(ctx, "go", client.DeclineOnly())
	expect(err, client.ErrNotAcquired)
	expect(c.Decline(ctx, "go", token), nil) // whichever connection has the grant

	_, err = c.TryAcquire(ctx, "go", client.DeclineOnly())
	check(err != nil && !errors.Is(err, client.ErrNotAcquired), "DeclineOnly is only for TryAcquireToken")
	state, err := c.Holders(ctx, "go")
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
