// Leader shows leader election: of all that run it, one leads. When it ends, or
// crashes, or is cut off from the servers, the next one takes its place.
//
//	go run ./examples/leader [ADDRESS…]
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"holdfast/client"
)

func main() {
	if len(os.Args) > 1 { // addresses on the command line override the variable
		os.Setenv("HOLDFAST_ADDRS", strings.Join(os.Args[1:], ","))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	c, err := client.NewFromEnv() // HOLDFAST_ADDRS, or 127.0.0.1:7620
	if err != nil {
		return err
	}
	defer c.Close()

	// After a crash the others wait for the lease: the shorter it is, the sooner
	// they take over, and the less a leader may be out of touch.
	fmt.Println("standing for election")
	return c.Lead(ctx, "scheduler", lead, client.WithLease(10*time.Second))
}

// lead is the leader's work. It has to end when ctx does: then this process was
// asked to stop, or another one leads.
func lead(ctx context.Context, lock *client.Lock) error {
	fmt.Println("leading, with token", lock.Token())
	defer fmt.Println("not leading any more")
	for {
		select {
		case <-time.After(time.Second):
			fmt.Println("scheduling jobs")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
