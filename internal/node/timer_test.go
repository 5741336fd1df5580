package node_test

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// onReply is a sink that calls a function for each reply.
type onReply func(r *locks.Reply)

func (f onReply) Push(r *locks.Reply) { f(r) }

// During mass expiry, a request is answered between two chunks. With one CPU that happens only if
// the timer yields.
func TestMassExpiryYieldsToRequests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	now := locks.Time(0)
	n, err := node.New(node.Config{
		Name: "n1", Table: locks.DefaultConfig(),
		Clock: &node.Clock{Zero: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), Now: func() locks.Time { return now }},
	})
	if err != nil {
		t.Fatal(err)
	}
	const many = 10_000
	ended, before := 0, -1
	other := n.Open(locks.Origin{}, onReply(func(*locks.Reply) { before = ended }))
	var requests sync.WaitGroup
	holder := n.Open(locks.Origin{}, onReply(func(r *locks.Reply) {
		if r.Code != locks.Lost {
			return
		}
		if ended++; ended == 1 {
			requests.Go(func() { other.Do([]locks.Command{acquireCommand("another key", 1, time.Minute)}) })
			for range 10 { // the scheduler may choose this goroutine again
				runtime.Gosched() // until the other session waits for the mutex
			}
		}
	}))
	for i := range many {
		holder.Do([]locks.Command{acquireCommand(fmt.Sprint("key ", i), 1, time.Second)})
	}
	now = now.Add(2 * time.Second)
	n.RunDue()
	requests.Wait()
	if ended != many || before > many/10 {
		t.Errorf("%d of %d leases had ended when the other was answered", before, ended)
	}
	holder.Close()
	other.Close()
}

// A request that finds the mutex free does not overtake one that is already waiting for it.
func TestRequestsDoNotOvertake(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	inBubble(t, func(t *testing.T) {
		n := startNode(t, nil)
		var requests sync.WaitGroup
		var order []locks.Code
		note := func(r *locks.Reply) { order = append(order, r.Code) }
		waits := n.Open(locks.Origin{}, onReply(note))
		busy := n.Open(locks.Origin{}, onReply(func(r *locks.Reply) {
			if note(r); len(order) > 1 {
				return
			}
			requests.Go(func() { waits.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("its key"), Token: 1}}) })
			for range 10 {
				runtime.Gosched() // until the other session waits for the mutex
			}
		}))
		for i := range 3 {
			busy.Do([]locks.Command{acquireCommand(fmt.Sprint("key ", i), 1, time.Minute)})
		}
		requests.Wait()
		if want := []locks.Code{locks.Granted, locks.NotHolder, locks.Granted, locks.Granted}; !slices.Equal(order, want) {
			t.Errorf("answered %v, want %v", order, want)
		}
		busy.Close()
		waits.Close()
	})
}
