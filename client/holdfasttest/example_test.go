package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

// In a test, New and NewCluster do what Start does here, and end by themselves.
func start(nodes int) *holdfasttest.Server {
	s, err := holdfasttest.Start(nodes)
	if err != nil {
		log.Fatal(err)
	}
	return s
}

func hold(c *client.Client, key string) *client.Lock {
	lock, err := c.Acquire(context.Background(), key, client.WithWait(10*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	return lock
}

// The lease of a holder expires in the middle of its work.
func ExampleServer_Expire() {
	s := start(1)
	defer s.Close()
	c := s.Client()
	defer c.Close()

	err := c.Do(context.Background(), "report", func(ctx context.Context, lock *client.Lock) error {
		s.Expire("report")
		<-ctx.Done() // the work has to stop here
		return ctx.Err()
	})
	fmt.Println("the work was covered:", !errors.Is(err, client.ErrNotHeld))
	// Output: the work was covered: false
}

// A failover is a delay, not an error.
func ExampleServer_KillActive() {
	s := start(3)
	defer s.Close()
	c := s.Client()
	defer c.Close()

	lock := hold(c, "deploy")
	s.KillActive()
	fmt.Println("still held:", lock.Extend(context.Background(), time.Minute) == nil)
	fmt.Println("released:", lock.Release(context.Background()) == nil)
	// Output:
	// still held: true
	// released: true
}

// While the network is split a key can have two holders. Their tokens tell the
// resource whom to believe.
func ExampleServer_Partition() {
	s := start(3)
	defer s.Close()
	here := s.Client()
	defer here.Close()
	hold(here, "warm-up") // it is connected

	s.Partition() // here stays with the old active
	there := s.Client()
	defer there.Close()
	first, second := hold(here, "account/7"), hold(there, "account/7")
	fmt.Println("both hold it:", first.Err() == nil && second.Err() == nil)
	fmt.Println("the later one has the higher token:", second.Token() > first.Token())

	s.Heal()
	<-first.Context().Done()
	fmt.Println("one is left:", second.Err() == nil)
	// Output:
	// both hold it: true
	// the later one has the higher token: true
	// one is left: true
}
