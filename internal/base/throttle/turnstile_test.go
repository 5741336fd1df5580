package throttle

import (
	"runtime"
	"sync"
	"testing"
)

// A goroutine that does not use the turnstile waits for a small part of a crowd that does.
func TestTurnstileKeepsTheRunQueueShort(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the operating system does not decide the order
	for cost, limit := range map[Cost]int{Request: 200, Handshake: 20} {
		const count = 5000
		turnstile, start, passed := NewTurnstile(), make(chan struct{}), make(chan struct{}, count)
		var ready, crowd sync.WaitGroup
		ready.Add(count)
		for range count {
			crowd.Go(func() {
				ready.Done()
				<-start
				turnstile.Pass(cost)
				passed <- struct{}{}
			})
		}
		ready.Wait()
		close(start)
		most := 0
		for before := 0; before < count; {
			runtime.Gosched()
			now := len(passed)
			most, before = max(most, now-before), now
		}
		if crowd.Wait(); most > limit {
			t.Errorf("cost %d: %d goroutines passed in one round of the scheduler", cost, most)
		}
	}
}
