// Leader demonstrates leader election: of all processes that run it, one is the leader. If that one
// exits, crashes or loses its connection to the servers, the next one takes over. The leader
// publishes its address as the value of its lock, and every process follows the key to find it.
//
//	go run ./examples/leader [-advertise HOST:PORT] [ADDRESS…]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"holdfast/client"
)

const key = "scheduler"

func main() {
	advertise := flag.String("advertise", "localhost:8080", "the `address` at which others reach this process while it leads")
	flag.Parse()
	if flag.NArg() > 0 { // addresses on the command line override the variable
		os.Setenv("HOLDFAST_ADDRS", strings.Join(flag.Args(), ","))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *advertise); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run(ctx context.Context, address string) error {
	c, err := client.NewFromEnv() // HOLDFAST_ADDRS, or 127.0.0.1:7620
	if err != nil {
		return err
	}
	defer c.Close()

	ctx, stop := context.WithCancel(ctx)
	var follower sync.WaitGroup
	defer follower.Wait()
	defer stop()
	follower.Go(func() { followLeader(ctx, c) })

	// After a crash, the other candidates wait for the lease to expire. A shorter lease means a
	// faster takeover, but the leader then tolerates only shorter outages.
	fmt.Println("standing for election")
	return c.Lead(ctx, key, lead, client.WithLease(10*time.Second), client.WithValue(address))
}

// followLeader prints the leader's address whenever the leader changes. A real program would send
// its requests there, and retry those that fail: a leader that has crashed is listed until its lease
// expires.
func followLeader(ctx context.Context, c *client.Client) {
	for state, err := range c.Follow(ctx, key) {
		switch {
		case ctx.Err() != nil:
		case err != nil: // not an outage, which Follow waits out, but for example a token without the read scope
			log.Print(err)
		case len(state.Holders) == 0:
			fmt.Println("there is no leader")
		default:
			fmt.Printf("the leader is %q at %q\n", state.Holders[0].Owner, state.Holders[0].Value)
		}
	}
}

// lead does the leader's work. It must return when ctx is canceled, which means that this process
// is stopping or has lost the leadership.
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
