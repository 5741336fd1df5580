package native

import (
	"runtime"
	"sync"
	"time"
)

// Go polls the network only when it has nothing else to run, so connections that always have more
// input could delay all others. An inputMeter detects them, and a busyPool serves them round-robin
// on all CPUs but one. This keeps latency low for other clients during a flood.

const (
	// busyBytes of input without a pause make a connection busy: about a millisecond of work.
	busyBytes = 32 << 10
	// busyWindow is for connections that cannot tell whether a read blocked (tunnels): less than
	// busyBytes in this time counts as a pause.
	busyWindow = 100 * time.Millisecond
)

// inputMeter measures how much input one connection sends without a pause.
type inputMeter struct {
	bytes       int
	windowStart time.Time // when bytes was last reset
}

// recordPause records a read that blocked. It only halves the count, so a client that sends a lot
// each time stays busy.
func (m *inputMeter) recordPause() { m.bytes /= 2 }

// addInput counts new input and reports whether the connection is busy, so that the pool should
// process it.
func (m *inputMeter) addInput(bytes int) bool {
	m.bytes += bytes
	if m.bytes <= busyBytes {
		return false
	}
	if now := time.Now(); now.Sub(m.windowStart) > busyWindow {
		m.windowStart, m.bytes = now, bytes
		return false
	}
	return true
}

// busyPool serves busy connections round-robin, one read each, until their input runs out.
type busyPool struct {
	workers sync.WaitGroup

	mu             sync.Mutex // guards the fields below
	jobAdded       sync.Cond
	queue          []busyJob // at most one per connection
	maxWorkers     int       // one fewer than the CPUs, at least 1
	startedWorkers int
	idleWorkers    int
	stopped        bool
}

// busyJob is a connection in the busy pool. Its reader waits on done.
type busyJob struct {
	c    *conn
	done chan closeReason
}

func newBusyPool() *busyPool {
	p := &busyPool{maxWorkers: max(runtime.GOMAXPROCS(0)-1, 1)}
	p.jobAdded.L = &p.mu
	return p
}

// process processes c's input until there is no more or the connection ends.
func (p *busyPool) process(c *conn) closeReason {
	j := busyJob{c, make(chan closeReason, 1)}
	p.mu.Lock()
	p.queue = append(p.queue, j)
	if p.idleWorkers < len(p.queue) && p.startedWorkers < p.maxWorkers {
		p.startedWorkers++
		p.workers.Go(p.runWorker)
	}
	p.mu.Unlock()
	p.jobAdded.Signal()
	return <-j.done
}

// nextJob requeues an unfinished job and takes the first in the queue. It returns the zero job
// after stop.
func (p *busyPool) nextJob(unfinished busyJob) (j busyJob) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unfinished.c != nil {
		p.queue = append(p.queue, unfinished)
	}
	p.idleWorkers++
	for len(p.queue) == 0 && !p.stopped {
		p.jobAdded.Wait()
	}
	p.idleWorkers--
	if len(p.queue) > 0 {
		j = p.queue[0]
		p.queue[0] = busyJob{}
		p.queue = p.queue[1:]
	}
	return j
}

func (p *busyPool) runWorker() {
	b := new(batch)
	for j := p.nextJob(busyJob{}); j.c != nil; j = p.nextJob(j) {
		if reason := j.c.processInput(b); reason != stillOpen || j.c.slowReader || !j.c.in.readAvailable() {
			j.done <- reason
			j = busyJob{}
		}
		runtime.Gosched()
	}
}

// stop ends the workers. All connections must be closed.
func (p *busyPool) stop() {
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	p.jobAdded.Broadcast()
	p.workers.Wait()
}
