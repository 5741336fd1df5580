package throttle

import (
	"runtime"
	"sync/atomic"
)

// Cost is the approximate CPU time of the work behind a Turnstile, in units of 100 µs.
type Cost uint32

const (
	Request   Cost = 1  // an HTTP request or a WebSocket message
	Handshake Cost = 16 // the server's part of a TLS handshake

	// costPerYield is how much work passes in one lane before a goroutine yields.
	costPerYield = 16
)

// Turnstile keeps a crowd out of the scheduler's run queue. Go has no priorities, so if thousands of
// connections have costly input, a peer link waits for all of them each time it becomes runnable.
// A goroutine that passes a Turnstile before its costly work is parked instead, for as long as the run
// queue is long. It has nothing to release, so its work may block.
//
// Some of the goroutines yield while they occupy a lane. Without a crowd that returns at once. With
// one, the lanes stay occupied until the run queue has gone round, and later arrivals wait in order.
type Turnstile struct {
	lanes  chan struct{} // semaphore; one fewer than the CPUs, so that one is left to poll the network
	passed atomic.Uint32 // sum of the costs
}

// NewTurnstile returns an open Turnstile.
func NewTurnstile() *Turnstile {
	return &Turnstile{lanes: make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1))}
}

// Pass returns once the goroutines that came earlier have passed. It waits only for the scheduler.
func (t *Turnstile) Pass(c Cost) {
	t.lanes <- struct{}{}
	if t.passed.Add(uint32(c))%costPerYield < uint32(c) {
		runtime.Gosched()
	}
	<-t.lanes
}
