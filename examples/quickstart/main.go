// Quickstart takes a lock, shows its fencing token and releases the lock.
//
//	go run ./examples/quickstart [ADDRESS…]
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"holdfast/client"
)

func main() {
	if len(os.Args) > 1 { // addresses on the command line override the variable
		os.Setenv("HOLDFAST_ADDRS", strings.Join(os.Args[1:], ","))
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	c, err := client.NewFromEnv() // HOLDFAST_ADDRS, or 127.0.0.1:7620
	if err != nil {
		return err
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // the longest wait
	defer cancel()
	lock, err := c.Acquire(ctx, "reports/daily") // extended until its release
	if err != nil {
		return err
	}
	fmt.Printf("holding %q, fencing token %d\n", lock.Key(), lock.Token())

	// Work here, passing lock.Token() to whatever the lock protects.

	return lock.Release(ctx)
}
