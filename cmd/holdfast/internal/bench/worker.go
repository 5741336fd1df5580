package bench

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"holdfast/wire"
)

// The latency histograms cover 1 ns to a minute with two significant digits, and take 30 KB each.
// Longer latencies count as a minute.
const (
	maxLatency        = time.Minute
	significantDigits = 2
)

// slot holds one outstanding request and its key.
type slot struct {
	req       wire.Request // req.Key is key[:], set once
	key       [keyBytes]byte
	index     int           // index among the slots of all connections
	keyNumber int           // the slot's next key in runPairs; the requested key in runHeld
	sentAt    time.Duration // relative to run.startedAt
}

// worker is one connection and its measurements.
type worker struct {
	// Immutable after the connection is open.
	run  *run
	conn conn

	// Owned by the worker's goroutine.
	slots       []slot
	reply       wire.Reply
	ticketCount uint64
	latencyHist *hdrhistogram.Histogram
	measuredOps uint64 // operations completed in the measured time
	failures    failureCounts
	err         error  // why the connection failed, nil if it did not
	refusal     string // the message of the first error response

	// Read concurrently by reportProgress.
	completedOps   atomic.Uint64 // including the warm-up
	failedRequests atomic.Uint64
}

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, int64(maxLatency), significantDigits)
}

// stepFunc prepares the slot's next request, or returns false to stop the slot. r is the response
// to the previous request, nil at the start. now is when it was read, relative to run.startedAt.
type stepFunc func(s *slot, r *wire.Reply, now time.Duration) bool

// runSlots keeps a request in flight on every slot until all slots have stopped or the connection
// fails.
func (w *worker) runSlots(f stepFunc) {
	inFlight := 0
	for i := range w.slots {
		if s := &w.slots[i]; f(s, nil, 0) {
			w.send(s)
			inFlight++
		}
	}
	for inFlight > 0 {
		s, err := w.receive()
		if err != nil {
			w.recordConnFailure(err, inFlight)
			return
		}
		if f(s, &w.reply, w.run.elapsed()) {
			w.send(s)
		} else {
			inFlight--
		}
	}
}

func (w *worker) send(s *slot) {
	s.sentAt = w.run.elapsed()
	w.conn.Queue(&s.req)
}

// receive reads the next response into w.reply and returns the slot of its request.
func (w *worker) receive() (*slot, error) {
	for {
		if err := w.conn.Next(&w.reply); err != nil {
			return nil, err
		}
		if w.reply.Status == wire.StatusPush {
			continue
		}
		i := int(w.reply.ID) - 1 // ID 0 selects the protocol's ordered mode, so slot IDs start at 1
		if i < 0 || i >= len(w.slots) {
			return nil, fmt.Errorf("answer to request %d, which was not sent: %v", w.reply.ID, w.reply)
		}
		return &w.slots[i], nil
	}
}

func (w *worker) recordLatency(latency time.Duration) {
	if err := w.latencyHist.RecordValue(int64(min(max(latency, 1), maxLatency))); err != nil {
		panic(err) // unreachable: the value was clamped to the histogram's range
	}
}

func (w *worker) recordFailure(f failureKind, requests int) {
	if f >= failureCodeBase && w.refusal == "" {
		w.refusal = string(w.reply.Message)
	}
	w.failures[f] += uint64(requests)
	w.failedRequests.Add(uint64(requests))
}

// recordConnFailure records a connection error and counts its outstanding requests as failed.
func (w *worker) recordConnFailure(err error, requests int) {
	if w.err == nil {
		w.err = err
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		w.recordFailure(failureTimeout, requests)
	} else {
		w.recordFailure(failureConnection, requests)
	}
}

// newSlots creates a worker's slots. Slot i has index workerIndex*depth+i in the run.
func newSlots(workerIndex, depth int) []slot {
	slots := make([]slot, depth)
	for i := range slots {
		s := &slots[i]
		s.index = workerIndex*depth + i
		s.req.ID = uint32(i + 1)
		s.req.Key = s.key[:]
	}
	return slots
}

// prepareAcquire sets the slot's next request to an acquire of key number n.
func (w *worker) prepareAcquire(s *slot, n int) {
	w.run.keyGen.writeKey(&s.key, n)
	s.req.Op, s.req.Flags = wire.OpAcquire, wire.FlagTry
	s.req.LeaseMS, s.req.WaitMS = w.run.leaseMS, 0
	if w.run.cfg.SendTickets {
		w.ticketCount++
		s.req.Ticket = w.run.keyGen.ticket(s.index, w.ticketCount)
	}
}

// prepareRelease sets the slot's next request to the release of its key.
func (s *slot) prepareRelease(token uint64) {
	s.req.Op = wire.OpRelease
	s.req.Flags = 0
	s.req.Token = token
}
