package history

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// auditQueueBytes bounds the records that wait for the log: about 40,000.
const auditQueueBytes = 4 << 20

// Audit writes the records of selected keys as log lines. When the log is too slow, it
// drops and counts them.
type Audit struct {
	// Static after construction.
	prefixes []string
	wall     WallClock
	wake     chan struct{} // one slot

	dropped atomic.Uint64

	mu    sync.Mutex // guards queue; taken on the lock path
	queue Batch
}

// NewAudit returns an audit log for the keys with one of the prefixes.
func NewAudit(prefixes []string, wall WallClock) *Audit {
	return &Audit{prefixes: prefixes, wall: wall, wake: make(chan struct{}, 1)}
}

// Enabled reports whether any key is audited.
func (a *Audit) Enabled() bool { return len(a.prefixes) > 0 }

// Dropped counts the records that were not written.
func (a *Audit) Dropped() uint64 { return a.dropped.Load() }

// Add queues the selected records of b. It never waits for the log.
func (a *Audit) Add(b Batch) {
	if !a.Enabled() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for e := range b.entries() {
		switch {
		case !slices.ContainsFunc(a.prefixes, e.keyHasPrefix):
		case len(a.queue)+len(e) > auditQueueBytes:
			a.dropped.Add(1)
		default:
			a.queue = append(a.queue, e...)
		}
	}
	if len(a.queue) > 0 {
		select {
		case a.wake <- struct{}{}:
		default:
		}
	}
}

// Run writes to log, whatever its level, until ctx has ended and the queue is empty.
func (a *Audit) Run(ctx context.Context, log slog.Handler) {
	var batch Batch
	for done := false; !done; {
		select {
		case <-a.wake:
		case <-ctx.Done():
			done = true
		}
		a.mu.Lock()
		batch, a.queue = a.queue, batch[:0]
		a.mu.Unlock()
		for e := range batch.entries() {
			if log.Handle(ctx, auditLine(e.record(a.wall))) != nil {
				a.dropped.Add(1)
			}
		}
	}
}

// auditLine has the fields of GET /v1/history. Its time is the end of the record.
func auditLine(r Record) slog.Record {
	line := slog.NewRecord(r.Ended, slog.LevelInfo, "wait ended", 0)
	line.Add("event", "audit", "key", r.Key, "owner", r.Owner, "remote", r.Remote, "identity", r.Identity,
		"outcome", r.Outcome.String(), "waited", seconds(r.Waited))
	if r.Token != 0 {
		line.Message = "hold ended"
		line.Add("token", uint64(r.Token), "granted_at", r.Granted().UTC(), "held_for", seconds(r.Held))
	}
	return line
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
