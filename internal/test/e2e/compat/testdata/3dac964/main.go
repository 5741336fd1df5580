// This program uses what release 3dac964 added to the Go API.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"strings"

	"holdfast/client"
)

func main() {
	c, err := client.New(strings.Split(os.Args[1], ","))
	if err != nil {
		log.Panic(err)
	}
	defer c.Close()
	ctx := context.Background()
	taken, free := "go/"+rand.Text(), "go/"+rand.Text()
	if _, err := c.Acquire(ctx, taken); err != nil {
		log.Panic(err)
	}
	lock, err := c.AcquireAny(ctx, []string{taken, free})
	if err != nil {
		log.Panic(err)
	}
	if lock.Key() != free {
		log.Panicf("got %s, want the free key", lock.Key())
	}
}
