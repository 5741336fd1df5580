package client

import (
	"sync"

	"holdfast/wire"
)

// sendQueue runs the jobs that send background requests, in order, on one goroutine that
// exists while there are any. A job waits for a connection but never for a response, so
// the round-trip time does not limit their rate. Its users bound the queue: a held lock
// has one job at most, and there are at most maxCleanups cleanups.
type sendQueue struct {
	wg sync.WaitGroup

	mu              sync.Mutex // guards the fields below
	jobs            []func()
	running, closed bool
}

// submit queues job without blocking. After close it does nothing.
func (q *sendQueue) submit(job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.jobs = append(q.jobs, job)
	if !q.running {
		q.running = true
		q.wg.Go(q.run)
	}
}

func (q *sendQueue) run() {
	for jobs := q.takeJobs(); len(jobs) > 0; jobs = q.takeJobs() {
		for _, job := range jobs {
			job()
		}
	}
}

func (q *sendQueue) takeJobs() (jobs []func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	jobs = q.jobs
	q.jobs = nil
	q.running = len(jobs) > 0
	return jobs
}

// close waits for the queued jobs.
func (q *sendQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.wg.Wait()
}

// sendAsync sends r as cl on n and leaves the response to o. As a try for runWithRetry, it counts
// as final once the request is queued.
func (n *conn) sendAsync(cl *call, r *wire.Request, o resultHandler, now instant) (result, error) {
	cl.handler = o
	err := n.send(cl, r, now)
	if err == nil {
		return result{}, nil
	}
	n.c.calls.put(cl)
	return n.c.unsentResult(n, err)
}
