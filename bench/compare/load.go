//go:build linux

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"
)

// load is conns connections, each with depth requests in flight on keys of its own.
type load struct {
	conns, depth int
	duration     time.Duration // acquire and release for so long, or
	keys         int           // acquire so many keys and keep them
}

// sample is the result of one run. An operation is an acquire, with its release if there is one.
type sample struct {
	rate        float64 // operations per second
	cpu         float64 // µs of the server per operation
	p50, p99    float64 // µs per request
	bytesPerKey float64
}

const (
	cycledKeys = 65_536 // of all connections together
	patience   = time.Minute
)

func (l load) run(s *server, newProtocol func() protocol) (sample, error) {
	workers := make([]*worker, l.conns)
	for i := range workers {
		nc, err := net.DialTimeout("tcp", s.addr, patience)
		if err != nil {
			return sample{}, err
		}
		defer nc.Close()
		nc.SetDeadline(time.Now().Add(2*l.duration + patience))
		w := &worker{load: l, number: i, nc: nc, protocol: newProtocol()}
		w.in, workers[i] = bufio.NewReaderSize(w, 32<<10), w
		if err := w.protocol.hello(nc, w.in); err != nil {
			return sample{}, fmt.Errorf("hello: %w", err)
		}
	}
	if l.keys == 0 {
		if err := runAll(workers, l.duration/8); err != nil { // warm-up
			return sample{}, err
		}
	}
	return l.measure(s, workers)
}

func (l load) measure(s *server, workers []*worker) (got sample, err error) {
	before, errBefore := s.usage()
	begin := time.Now()
	err = runAll(workers, l.duration)
	took := time.Since(begin)
	after, errAfter := s.usage()
	if err := errors.Join(errBefore, err, errAfter); err != nil {
		return got, err
	}
	var operations float64
	var latencies []float64
	for _, w := range workers {
		operations, latencies = operations+float64(w.operations), append(latencies, w.latencies...)
	}
	got = sample{
		rate: operations / took.Seconds(), cpu: (after.CPUTime() - before.CPUTime()) * 1e6 / operations,
		p50: quantile(latencies, 0.5), p99: quantile(latencies, 0.99),
	}
	if l.keys > 0 {
		got.bytesPerKey = float64(after.ResidentMemory()-before.ResidentMemory()) / operations
	}
	return got, nil
}

func runAll(workers []*worker, d time.Duration) error {
	errs := make([]error, len(workers))
	var all sync.WaitGroup
	for i, w := range workers {
		all.Go(func() { errs[i] = w.run(d) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// worker drives one connection. No request has to queue, so responses arrive in order.
type worker struct {
	load
	number   int
	nc       net.Conn
	protocol protocol
	in       *bufio.Reader
	out      []byte

	acquires, operations int
	latencies            []float64 // µs, of the first slot: one request in depth
}

// Read sends the pending requests first, so that those prompted by one read share a write.
func (w *worker) Read(p []byte) (int, error) {
	if len(w.out) > 0 {
		if _, err := w.nc.Write(w.out); err != nil {
			return 0, err
		}
		w.out = w.out[:0]
	}
	return w.nc.Read(p)
}

// run keeps every slot busy for d, or until the keys are used up. Any refusal is an error.
func (w *worker) run(d time.Duration) error {
	w.operations, w.latencies = 0, nil
	slots, begin := make([]request, w.depth), time.Now()
	for more := true; more; {
		over := w.keys == 0 && w.operations > 0 && time.Since(begin) >= d
		more = false
		for i := range slots {
			r := &slots[i]
			if r.id != 0 {
				if err := w.receive(r); err != nil {
					return err
				}
			}
			if r.release || !over && w.nextKey(r) {
				r.id, more = uint32(i+1), true
				w.send(r)
			}
		}
	}
	return nil
}

func (w *worker) send(r *request) {
	if r.id == 1 {
		r.sent = time.Now()
	}
	w.out = w.protocol.encode(w.out, r)
}

// receive reads the response to r and turns r into the release that follows, if any.
func (w *worker) receive(r *request) error {
	err := w.protocol.decode(w.in, r)
	if r.id == 1 {
		w.latencies = append(w.latencies, time.Since(r.sent).Seconds()*1e6)
	}
	if r.id, r.release = 0, w.keys == 0 && !r.release; !r.release {
		w.operations++
	}
	return err
}

// nextKey gives r a 16-byte key that no other request in flight has.
func (w *worker) nextKey(r *request) bool {
	n := w.acquires
	if w.keys == 0 {
		n %= cycledKeys / w.conns
	}
	n = n*w.conns + w.number
	w.acquires++
	r.key = strconv.AppendInt(append(r.key[:0], "bench/"...), int64(1e9+n), 10)
	return w.keys == 0 || n < w.keys
}

func quantile(values []float64, q float64) float64 {
	slices.Sort(values)
	return values[int(q*float64(len(values)-1))]
}
