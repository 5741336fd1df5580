// This program uses what release d15cb6f added to the Go API.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"strings"
	"time"

	"holdfast/client"
)

func main() {
	c, err := client.New(strings.Split(os.Args[1], ","), client.WithoutTLS())
	if err != nil {
		log.Panic(err)
	}
	defer c.Close()
	lock, err := c.Acquire(context.Background(), "go/"+rand.Text(), client.WithLease(time.Second), client.WithoutAutoExtend())
	if err != nil {
		log.Panic(err)
	}
	select {
	case <-lock.Context().Done():
	case <-time.After(time.Minute):
		log.Panic("the lease was extended")
	}
}
