// This program relies on how release 95af27b reports the maximum hold.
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
	c, err := client.New(strings.Split(os.Args[1], ","))
	if err != nil {
		log.Panic(err)
	}
	defer c.Close()
	err = c.Do(context.Background(), "go/"+rand.Text(), func(ctx context.Context, _ *client.Lock) error {
		<-ctx.Done()
		return nil
	}, client.WithAutoExtend(), client.WithMaxHold(200*time.Millisecond))
	if lost, ok := errors.AsType[*client.LostError](err); !ok || lost.Reason != client.LostMaxHold {
		log.Panicf("got %v, want the end of the maximum hold", err)
	}
}
