package client

import "sync"

// maxWorkers limits the goroutines of a workerPool, and so the requests that it has in
// flight: 40,000 a second at a round-trip time of 50 ms.
const maxWorkers = 2048

// workerPool runs background requests in the order of their submission. Workers start on
// demand and exit when the queue is empty. The queue is bounded by its users: a held lock
// has one job at most, and there are at most maxCleanups cleanups.
type workerPool struct {
	wg sync.WaitGroup

	mu      sync.Mutex // guards what follows
	queue   []func()
	workers int
	closed  bool
}

// submit queues job without blocking. After close it does nothing.
func (p *workerPool) submit(job func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.queue = append(p.queue, job)
	if p.workers < maxWorkers {
		p.workers++
		p.wg.Go(p.work)
	}
}

func (p *workerPool) work() {
	for job := p.next(); job != nil; job = p.next() {
		job()
	}
}

// next returns the oldest job, or nil if the worker is to exit.
func (p *workerPool) next() (job func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		p.queue = nil
		p.workers--
		return nil
	}
	job, p.queue[0] = p.queue[0], nil
	p.queue = p.queue[1:]
	return job
}

// close waits for the queued jobs.
func (p *workerPool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.wg.Wait()
}
