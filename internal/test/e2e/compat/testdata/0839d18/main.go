// This program uses what release 0839d18 added to the Go API.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"holdfast/client"
)

func main() {
	ctx, key := context.Background(), "go/"+rand.Text() // it stays held
	c, err := client.New(strings.Split(os.Args[1], ","))
	check(err == nil, "the client is created")
	try := func(want client.Outcome, wantErr, workErr error, opts ...client.AcquireOption) {
		outcome, err := c.TryDo(ctx, key, func(context.Context, *client.Lock) error { return workErr }, opts...)
		if outcome != want || !errors.Is(err, wantErr) {
			log.Panicf("got %s and error %v, want %s and %v", outcome, err, want, wantErr)
		}
	}

	try(client.Failed, os.ErrInvalid, os.ErrInvalid)
	try(client.Done, nil, nil, client.WithHoldAtLeast(10*time.Minute), client.WithLockOwner("request\n7"))
	try(client.Busy, client.ErrNotAcquired, nil)
	state, err := c.Holders(ctx, key)
	check(err == nil && state.Holders[0].Owner == "request_7", "the label is repaired")
	check(client.Unavailable == "unavailable" && client.Lost == "lost", "the outcomes have their names")
	check(c.Close() == nil, "the client closes")
}

func check(ok bool, claim string) {
	if !ok {
		log.Panicf("not true: %s", claim)
	}
}
