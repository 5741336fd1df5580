// This program uses what release 7b28dfc added to the Go API.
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
	ctx, addrs := context.Background(), strings.Split(os.Args[1], ",")
	holder, err := client.New(addrs)
	expect(err, nil)
	other, err := client.New(addrs)
	expect(err, nil)

	l, err := holder.Acquire(ctx, "go")
	expect(err, nil)
	for _, want := range []time.Duration{time.Hour, time.Minute} {
		got, err := other.Extend(ctx, "go", l.Token(), want)
		if expect(err, nil); got > want || got < want-30*time.Second {
			log.Panicf("got a lease of %v, want %v", got, want)
		}
	}
	expect(other.Release(ctx, "go", l.Token()), nil)
	expect(other.Release(ctx, "go", l.Token()), client.ErrNotHeld)
	expect(l.Extend(ctx, time.Minute), client.ErrNotHeld)
	<-l.Context().Done()
	expect(errors.Join(holder.Close(), other.Close()), nil)
}

func expect(err, want error) {
	if !errors.Is(err, want) {
		log.Panicf("got error %v, want %v", err, want)
	}
}
