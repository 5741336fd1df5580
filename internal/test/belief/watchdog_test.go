package belief

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

// stallLimit is how much real time may pass while virtual time does not. A whole history has no limit,
// because on a busy machine one can take minutes.
const stallLimit = 3 * time.Minute

// watch panics, with the stacks of all goroutines, if a history's ticks stall. It runs in real time.
func watch(seed uint64, ticks <-chan struct{}) {
	if stalls(ticks) {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d (a busy loop or a wait for a mutex keeps virtual time from passing)", seed))
	}
}

// sendTicks shows that virtual time passes. It stops at endAt, so that a history without an end stalls too.
func (w *world) sendTicks(ticks chan<- struct{}) {
	for w.now() < endAt && sleep(w.ctx, 100*ms) {
		select {
		case ticks <- struct{}{}:
		default:
		}
	}
}

// stalls reports whether ticks pauses for stallLimit before it is closed.
func stalls(ticks <-chan struct{}) bool {
	for {
		select {
		case _, open := <-ticks:
			if !open {
				return false
			}
		case <-time.After(stallLimit):
			return true
		}
	}
}

func TestOnlyAPauseIsAStall(t *testing.T) {
	for pause, want := range map[time.Duration]bool{stallLimit - sec: false, stallLimit + sec: true} {
		synctest.Test(t, func(t *testing.T) {
			ticks, stalled := make(chan struct{}, 10), make(chan bool, 1)
			go func() { stalled <- stalls(ticks) }()
			for range cap(ticks) {
				time.Sleep(pause)
				ticks <- struct{}{}
			}
			close(ticks)
			if got := <-stalled; got != want {
				t.Errorf("pauses of %v: stalled is %v", pause, got)
			}
		})
	}
}
