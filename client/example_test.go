package client_test

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"holdfast/client"
	"holdfast/internal/test/fakeserver"
)

// runExample runs f with the address of a server and a client that is connected to it.
func runExample(f func(ctx context.Context, addr string, c *client.Client) error) {
	addr, stop := fakeserver.New("n1").Listen()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.New([]string{addr})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := f(ctx, addr, c); err != nil {
		fmt.Println("error:", err)
	}
}

func Example() {
	runExample(func(ctx context.Context, addr string, _ *client.Client) error {
		c, err := client.New([]string{addr}, client.WithOwner("report-writer"))
		if err != nil {
			return err
		}
		defer c.Close()

		lock, err := c.Acquire(ctx, "reports/daily")
		if err != nil {
			return err
		}
		fmt.Println("working under token", lock.Token())
		return lock.Release(ctx)
	})
	// Output: working under token 8
}

func ExampleClient_Acquire() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		first, err := c.Acquire(ctx, "jobs")
		if err != nil {
			return err
		}
		time.AfterFunc(10*time.Millisecond, func() { first.Release(ctx) })

		// Waits in the queue for at most five seconds.
		second, err := c.Acquire(ctx, "jobs", client.WithWait(5*time.Second))
		if err != nil {
			return err
		}
		fmt.Println("the later grant has the larger token:", second.Token() > first.Token())
		return second.Release(ctx)
	})
	// Output: the later grant has the larger token: true
}

func ExampleClient_TryAcquire() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		lock, err := c.TryAcquire(ctx, "cleanup")
		if err != nil {
			return err
		}
		_, err = c.TryAcquire(ctx, "cleanup")
		fmt.Println("somebody else is at it:", errors.Is(err, client.ErrNotAcquired))
		return lock.Release(ctx)
	})
	// Output: somebody else is at it: true
}

// Both accounts or none; a caller that lists them in the other order cannot
// cause a deadlock.
func ExampleClient_AcquireAll() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		locks, err := c.AcquireAll(ctx, []string{"account/17", "account/4"}, client.WithLease(10*time.Second))
		if err != nil {
			return err
		}
		defer locks.Release(ctx)

		ctx, cancel := context.WithDeadline(ctx, locks.Until())
		defer cancel()
		fmt.Println("in time to move money:", ctx.Err() == nil)
		return nil
	})
	// Output: in time to move money: true
}

// A worker takes the jobs that are free.
func ExampleClient_TryAcquireEach() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		other, err := c.Acquire(ctx, "job/2")
		if err != nil {
			return err
		}
		defer other.Release(ctx)

		jobs := []string{"job/1", "job/2", "job/3"}
		locks, err := c.TryAcquireEach(ctx, jobs)
		if err != nil {
			return err
		}
		for i, lock := range locks {
			fmt.Println(jobs[i], "is ours:", lock != nil)
		}
		return locks.Release(ctx)
	})
	// Output:
	// job/1 is ours: true
	// job/2 is ours: false
	// job/3 is ours: true
}

func ExampleClient_Do() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		return c.Do(ctx, "reports/daily", func(ctx context.Context, lock *client.Lock) error {
			// ctx ends when the lock is lost, so pass it to the work.
			fmt.Println("writing the report under token", lock.Token())
			return nil
		})
	})
	// Output: writing the report under token 8
}

func ExampleClient_Lead() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		return c.Lead(ctx, "scheduler/leader", func(ctx context.Context, lock *client.Lock) error {
			fmt.Println("leading under token", lock.Token())
			// A real leader works until ctx ends; returning nil ends Lead.
			return nil
		}, client.WithLease(10*time.Second))
	})
	// Output: leading under token 8
}

func ExampleLock_Context() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		lock, err := c.Acquire(ctx, "jobs")
		if err != nil {
			return err
		}
		lock.Extend(ctx, time.Millisecond) // shortens the lease, to keep the example quick
		<-lock.Context().Done()            // work that takes too long
		fmt.Println(context.Cause(lock.Context()))
		fmt.Println("not covered:", errors.Is(lock.Release(ctx), client.ErrNotHeld))
		return nil
	})
	// Output:
	// lock "jobs" (token 8) lost: its lease expired
	// not covered: true
}

// The resource refuses a token below the highest that it has seen. Package fence
// does this for SQL databases and object stores.
func ExampleLock_Token() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		var fence uint64 // the highest token seen, stored by the resource
		write := func(token uint64, text string) {
			if token < fence {
				fmt.Println("refused:", text)
				return
			}
			fence = token
			fmt.Println("written:", text)
		}

		slow, err := c.Acquire(ctx, "report")
		if err != nil {
			return err
		}
		slow.Extend(ctx, time.Millisecond) // shortens the lease, to keep the example quick
		<-slow.Context().Done()            // the holder is paused, and its lease expires
		quick, err := c.Acquire(ctx, "report")
		if err != nil {
			return err
		}
		write(quick.Token(), "from the new holder")
		write(slow.Token(), "from the one that was paused")
		return quick.Release(ctx)
	})
	// Output:
	// written: from the new holder
	// refused: from the one that was paused
}

func ExampleLock_Extend() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		lock, err := c.Acquire(ctx, "jobs", client.WithLease(10*time.Second))
		if err != nil {
			return err
		}
		for range 3 { // after each step of the work
			if err := lock.Extend(ctx, 10*time.Second); err != nil {
				return err // the lock is lost: stop
			}
		}
		fmt.Println("time left:", time.Until(lock.Until()).Round(time.Second))
		return lock.Release(ctx)
	})
	// Output: time left: 10s
}

func ExampleWithAutoExtend() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		lock, err := c.Acquire(ctx, "jobs",
			client.WithLease(6*time.Second),
			client.WithAutoExtend(),
			client.WithMaxHold(time.Hour))
		if err != nil {
			return err
		}
		select {
		case <-lock.Context().Done():
		case <-time.After(10 * time.Millisecond): // real work may span many leases
		}
		fmt.Println("lost:", lock.Err() != nil)
		return lock.Release(ctx)
	})
	// Output: lost: false
}

// A long-running holder yields to waiters.
func ExampleWithContended() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		wanted := make(chan struct{}, 1)
		done := make(chan error, 1)
		err := c.Do(ctx, "index", func(context.Context, *client.Lock) error {
			go func() {
				done <- c.Do(ctx, "index", func(context.Context, *client.Lock) error { return nil })
			}()
			<-wanted // real work would check this between steps
			fmt.Println("giving way")
			return nil
		}, client.WithContended(func(lock *client.Lock, waiters int) { wanted <- struct{}{} }))
		return errors.Join(err, <-done)
	})
	// Output: giving way
}

// At most two deploys at a time.
func ExampleWithSlots() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		var held []*client.Lock
		for range 2 {
			slot, err := c.Acquire(ctx, "deploy", client.WithSlots(2))
			if err != nil {
				return err
			}
			held = append(held, slot)
		}
		_, err := c.TryAcquire(ctx, "deploy", client.WithSlots(2))
		fmt.Println("a third one has to wait:", errors.Is(err, client.ErrNotAcquired))
		for _, slot := range held {
			if err := slot.Release(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	// Output: a third one has to wait: true
}

// Many readers, or one writer.
func ExampleShared() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		reader, err := c.Acquire(ctx, "document", client.Shared())
		if err != nil {
			return err
		}
		another, err := c.Acquire(ctx, "document", client.Shared())
		if err != nil {
			return err
		}
		_, err = c.TryAcquire(ctx, "document")
		fmt.Println("a writer has to wait:", errors.Is(err, client.ErrNotAcquired))
		return errors.Join(reader.Release(ctx), another.Release(ctx))
	})
	// Output: a writer has to wait: true
}

// A job that is restarted on another machine recovers the lock of its first
// run, instead of waiting for its lease to end.
func ExampleWithTicket() {
	runExample(func(ctx context.Context, addr string, c *client.Client) error {
		var ticket [16]byte // stored with the job
		rand.Read(ticket[:])
		before, err := c.Acquire(ctx, "import", client.WithTicket(ticket), client.WithLease(time.Minute))
		if err != nil {
			return err
		}

		other, err := client.New([]string{addr})
		if err != nil {
			return err
		}
		defer other.Close()
		after, err := other.Acquire(ctx, "import", client.WithTicket(ticket), client.WithLease(time.Minute))
		if err != nil {
			return err
		}
		fmt.Println("the same grant:", before.Token() == after.Token())
		return after.Release(ctx)
	})
	// Output: the same grant: true
}

// The key is free soon after a crash, however long its lease is.
func ExampleBoundToConnection() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		lock, err := c.Acquire(ctx, "device/7", client.WithLease(time.Hour), client.BoundToConnection())
		if err != nil {
			return err
		}
		fmt.Println("held:", lock.Err() == nil)
		return lock.Release(ctx)
	})
	// Output: held: true
}

// A service that refuses to start while no node is active.
func ExampleClient_Ready() {
	runExample(func(ctx context.Context, _ string, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if err := c.Ready(ctx); err != nil {
			return err // lists each node and its state
		}
		fmt.Println("connected to", c.Status().Active)
		return nil
	})
	// Output: connected to n1
}

// Nodes with certificates from a private CA.
func ExampleWithTLS() {
	authority, err := os.ReadFile("/etc/ssl/company.pem")
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	c, err := client.New([]string{"locks-1.example.com:7620", "locks-2.example.com:7620"},
		client.WithTLS(&tls.Config{RootCAs: roots}),
		client.WithAuthToken(os.Getenv("HOLDFAST_AUTH_TOKEN")),
		client.WithFollow(client.FollowConfigured)) // the auth token is sent to these nodes only
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}

func ExampleWithObserver() {
	runExample(func(ctx context.Context, addr string, _ *client.Client) error {
		c, err := client.New([]string{addr}, client.WithObserver(func(e client.Event) {
			if e.Kind == client.EventGranted || e.Kind == client.EventReleased {
				fmt.Println(e.Kind, e.Key)
			}
		}))
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Do(ctx, "jobs", func(context.Context, *client.Lock) error { return nil })
	})
	// Output:
	// granted jobs
	// released jobs
}
