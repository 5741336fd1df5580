package node

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/locks"
)

// Sample describes one second of a node's activity.
type Sample struct {
	At       time.Time // the end of that second
	Role     Role
	Grants   uint32 // Granted replies, including those to retries
	Releases uint32
	Timeouts uint32 // waits that ended without a grant
	Expiries uint32 // expired leases; counted on a standby too
	Held     int    // at the end of the second
	Waiting  int
	WaitP50  time.Duration // over this second's grants; immediate grants count as 0
	WaitP99  time.Duration
	Lag      time.Duration // lag of the slowest live peer; 0 unless this node is active
}

const (
	sampleInterval = time.Second
	maxSamples     = 600
)

// Sampler keeps the samples of the last ten minutes.
type Sampler struct {
	// Immutable after construction.
	node *Node

	// Owned by Run.
	lastTotals   sampleTotals
	sampledUntil time.Time // end of the last sampled second; zero before the first

	mu          sync.Mutex // guards the fields below; never held together with Node.mu
	ring        [maxSamples]Sample
	sampleCount int // total samples taken
}

// NewSampler returns a sampler for n. It is empty until Run is called.
func NewSampler(n *Node) *Sampler { return &Sampler{node: n} }

// Run takes a sample every second until ctx ends.
func (p *Sampler) Run(ctx context.Context) {
	p.lastTotals, _ = p.node.readTotals()
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.takeSample()
		case <-ctx.Done():
			return
		}
	}
}

// Samples returns the retained samples, oldest first.
func (p *Sampler) Samples() []Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := min(p.sampleCount, maxSamples)
	out := make([]Sample, 0, kept)
	for i := p.sampleCount - kept; i < p.sampleCount; i++ {
		out = append(out, p.ring[i%maxSamples])
	}
	return out
}

// takeSample adds a sample for the past second. If the process stalled for several seconds, it adds
// one for each and spreads the counts evenly, to avoid a false spike.
func (p *Sampler) takeSample() {
	now, s := p.node.readTotals()
	for _, m := range p.node.Members() {
		if m.Alive && s.Role == Active {
			s.Lag = max(s.Lag, m.Lag)
		}
	}
	if p.sampledUntil.IsZero() {
		p.sampledUntil = s.At.Add(-sampleInterval)
	}
	passed := s.At.Sub(p.sampledUntil) + sampleInterval/10 // a tick may come a little early
	seconds := min(int(passed/sampleInterval), maxSamples)
	if seconds == 0 { // a late tick has already covered this second
		return
	}
	p.sampledUntil = p.sampledUntil.Add(time.Duration(seconds) * sampleInterval)
	if seconds == maxSamples {
		p.sampledUntil = s.At // older seconds do not fit in the ring
	}
	last := p.lastTotals
	p.lastTotals = now
	p.mu.Lock()
	defer p.mu.Unlock()
	for left := seconds; left > 0; left-- {
		sample := s
		sample.At = s.At.Add(-time.Duration(left-1) * sampleInterval)
		sample.Grants, sample.Releases = evenShare(now.grants-last.grants, left, seconds), evenShare(now.releases-last.releases, left, seconds)
		sample.Timeouts, sample.Expiries = evenShare(now.timeouts-last.timeouts, left, seconds), evenShare(now.expiries-last.expiries, left, seconds)
		p.ring[p.sampleCount%maxSamples] = sample
		p.sampleCount++
	}
}

// evenShare returns one second's share of n, such that the shares for left = 1 to seconds add up to
// n.
func evenShare(n uint64, left, seconds int) uint32 {
	of := uint64(seconds)
	return uint32(n*uint64(left)/of - n*uint64(left-1)/of)
}

// sampleTotals holds counts since the node started.
type sampleTotals struct{ grants, releases, timeouts, expiries uint64 }

// readTotals returns the counts and a sample of the current state. It consumes the wait times
// recorded since the previous call, so it must have only one caller.
func (n *Node) readTotals() (sampleTotals, Sample) {
	n.mu.Lock()
	t := sampleTotals{n.replyCountLocked(locks.Granted), n.replyCountLocked(locks.Released), n.counters.timedOutWaits.Total(), n.counters.expiries}
	st := n.table.Stats()
	s := Sample{Role: n.roleLocked(), Held: st.Held, Waiting: st.Waiters}
	fresh := t.grants - n.counters.grantsAtReset
	n.counters.grantsAtReset = t.grants
	waits := n.counters.recentWaits
	n.counters.recentWaits = emptyWaitHistogram
	s.At = n.clock.wallTime(n.clock.now())
	n.mu.Unlock()
	s.WaitP50, s.WaitP99 = waits.quantile(fresh, 50), waits.quantile(fresh, 99)
	return t, s
}
