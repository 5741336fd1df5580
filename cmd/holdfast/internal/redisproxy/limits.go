package redisproxy

import (
	"sync"
	"sync/atomic"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// A connection may always have one unanswered command. Further ones need memory from a budget that
// all connections share. Without room, the connection is not read.
const (
	maxUnanswered = 512 // commands of one connection
	sharedBudget  = 16 << 20
	maxHelpers    = 1024 // goroutines that make requests beside those of the commands
	maxReaders    = 512  // the same, for reads ahead of the turn
)

// Of the commands with more than fewKeys keys, only maxLarge run at a time.
const fewKeys, maxLarge = 8, 128

// MemoryLimit returns a soft limit for the Go runtime that leaves room for all that the limits allow.
// Without one, garbage doubles the memory.
func (cfg Config) MemoryLimit() int64 { return 40<<20 + int64(cfg.MaxConnections)*(64<<10) }

// The estimated memory of an unanswered command.
const (
	commandCost  = 12 << 10 // mostly its goroutine's stack
	argumentCost = 512      // what is known about a key
	scriptCost   = 16 << 10 // its reply
	maxCost      = commandCost + resp.MaxArgs*argumentCost + 2*resp.MaxCommandBytes + scriptCost
)

func cost(args []string, isScript bool) (bytes int64) {
	bytes = commandCost
	if isScript {
		bytes += scriptCost
	}
	for _, arg := range args {
		bytes += argumentCost + 2*int64(len(arg)) // a key is copied when it is encoded
	}
	return bytes
}

// memoryBudget counts the bytes of sharedBudget that are in use.
type memoryBudget struct{ used atomic.Int64 }

func (b *memoryBudget) take(bytes int64) bool {
	if b.used.Add(bytes) <= sharedBudget {
		return true
	}
	b.release(bytes)
	return false
}

func (b *memoryBudget) release(bytes int64) { b.used.Add(-bytes) }

// trySpawn runs f in a goroutine of wg, unless maxHelpers are running.
func (p *Proxy) trySpawn(wg *sync.WaitGroup, f func()) bool {
	select {
	case p.helpers <- struct{}{}:
		wg.Go(func() {
			f()
			<-p.helpers
		})
		return true
	default:
		return false
	}
}

// spawn runs f in a goroutine of wg or, if maxHelpers are running, at once.
func (p *Proxy) spawn(wg *sync.WaitGroup, f func()) {
	if !p.trySpawn(wg, f) {
		f()
	}
}

// concurrently calls f with 0 to n-1, and waits for the calls. It returns errConflict only if there is no
// other error.
func (p *Proxy) concurrently(n int, f func(i int) error) (err error) {
	if n == 1 {
		return f(0)
	}
	var calls sync.WaitGroup
	errs := make([]error, n)
	for i := range errs {
		p.spawn(&calls, func() { errs[i] = f(i) })
	}
	calls.Wait()
	for _, next := range errs {
		if next != nil && (err == nil || err == errConflict) {
			err = next
		}
	}
	return err
}
