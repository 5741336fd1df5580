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

// loadSpec describes a load of conns connections, each with pipelineDepth requests in flight on its
// own keys.
type loadSpec struct {
	conns, pipelineDepth int
	duration             time.Duration // how long to acquire and release, if heldKeys is 0
	heldKeys             int           // how many keys to acquire and hold
}

// sample is the result of one run. An operation is an acquire, with its release if there is one.
type sample struct {
	opsPerSecond float64 // operations per second
	cpuMicros    float64 // CPU µs per operation
	p50, p99     float64 // request latency in µs
	bytesPerKey  float64
}

const (
	cycledKeyCount = 65_536 // distinct keys, across all connections
	ioTimeout      = time.Minute
)

func (l loadSpec) run(s *server, newProtocol func() protocol) (sample, error) {
	workers := make([]*worker, l.conns)
	for i := range workers {
		nc, err := s.dial()
		if err != nil {
			return sample{}, err
		}
		defer nc.Close()
		nc.SetDeadline(time.Now().Add(2*l.duration + ioTimeout))
		w := &worker{loadSpec: l, index: i, nc: nc, protocol: newProtocol()}
		w.reader, workers[i] = bufio.NewReaderSize(w, 32<<10), w
		if err := w.protocol.handshake(nc, w.reader); err != nil {
			return sample{}, fmt.Errorf("hello: %w", err)
		}
	}
	if l.heldKeys == 0 {
		if err := runWorkers(workers, l.duration/8); err != nil { // warm up
			return sample{}, err
		}
	}
	return l.measure(s, workers)
}

func (l loadSpec) measure(s *server, workers []*worker) (got sample, err error) {
	before, errBefore := s.procStat()
	begin := time.Now()
	err = runWorkers(workers, l.duration)
	took := time.Since(begin)
	after, errAfter := s.procStat()
	if err := errors.Join(errBefore, err, errAfter); err != nil {
		return got, err
	}
	var operations float64
	var latencies []float64
	for _, w := range workers {
		operations, latencies = operations+float64(w.operations), append(latencies, w.latencies...)
	}
	got = sample{
		opsPerSecond: operations / took.Seconds(), cpuMicros: (after.CPUTime() - before.CPUTime()) * 1e6 / operations,
		p50: quantile(latencies, 0.5), p99: quantile(latencies, 0.99),
	}
	if l.heldKeys > 0 {
		got.bytesPerKey = float64(after.ResidentMemory()-before.ResidentMemory()) / operations
	}
	return got, nil
}

func runWorkers(workers []*worker, d time.Duration) error {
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
	loadSpec
	index    int
	nc       net.Conn
	protocol protocol
	reader   *bufio.Reader
	writeBuf []byte

	acquires, operations int
	latencies            []float64 // in µs; only the first slot's requests are sampled
}

// Read flushes the buffered requests before reading, so that all requests prompted by one read
// share a write.
func (w *worker) Read(p []byte) (int, error) {
	if len(w.writeBuf) > 0 {
		if _, err := w.nc.Write(w.writeBuf); err != nil {
			return 0, err
		}
		w.writeBuf = w.writeBuf[:0]
	}
	return w.nc.Read(p)
}

// run keeps pipelineDepth requests in flight for d, or until all keys are acquired. Any refusal is
// an error.
func (w *worker) run(d time.Duration) error {
	w.operations, w.latencies = 0, nil
	slots, begin := make([]request, w.pipelineDepth), time.Now()
	for more := true; more; {
		over := w.heldKeys == 0 && w.operations > 0 && time.Since(begin) >= d
		more = false
		for i := range slots {
			r := &slots[i]
			if r.id != 0 {
				if err := w.receive(r); err != nil {
					return err
				}
			}
			if r.isRelease || (!over && w.nextKey(r)) {
				r.id, more = uint32(i+1), true
				w.send(r)
			}
		}
	}
	return nil
}

func (w *worker) send(r *request) {
	if r.id == 1 {
		r.sentAt = time.Now()
	}
	w.writeBuf = w.protocol.encode(w.writeBuf, r)
}

// receive reads the response to r and turns r into the release that follows, if any.
func (w *worker) receive(r *request) error {
	err := w.protocol.decode(w.reader, r)
	if r.id == 1 {
		w.latencies = append(w.latencies, time.Since(r.sentAt).Seconds()*1e6)
	}
	r.id, r.isRelease = 0, w.heldKeys == 0 && !r.isRelease
	if !r.isRelease {
		w.operations++
	}
	return err
}

// nextKey gives r a 16-byte key that no other request in flight has. It returns false if no key is
// left.
func (w *worker) nextKey(r *request) bool {
	n := w.acquires
	if w.heldKeys == 0 {
		n %= cycledKeyCount / w.conns
	}
	n = n*w.conns + w.index
	w.acquires++
	r.key = strconv.AppendInt(append(r.key[:0], "bench/"...), int64(1e9+n), 10)
	return w.heldKeys == 0 || n < w.heldKeys
}

func quantile(values []float64, q float64) float64 {
	slices.Sort(values)
	return values[int(q*float64(len(values)-1))]
}
