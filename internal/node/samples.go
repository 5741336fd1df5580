package node

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/locks"
)

// Sample is what one second of a node was like.
type Sample struct {
	At       time.Time // the end of that second
	Role     Role
	Grants   uint32 // answers, repeated ones included
	Releases uint32
	Timeouts uint32 // waits that ended without a grant
	Expiries uint32 // leases that ran out; on a standby as well
	Held     int    // at the end of the second
	Waiting  int
	WaitP50  time.Duration // of the grants of that second; those that did not wait count as 0
	WaitP99  time.Duration
	Lag      time.Duration // of the live peer that is furthest behind; 0 on a node that is not the active
}

const (
	sampleEvery = time.Second
	samplesKept = 600
)

// Sampler keeps the samples of the last ten minutes.
type Sampler struct {
	// Static after construction.
	node *Node

	// Owned by Run.
	last totals
	at   time.Time // until when seconds were counted; zero: none was

	mu   sync.Mutex // guards what follows; not held together with Node.mu
	ring [samplesKept]Sample
	n    int // samples taken in all
}

// NewSampler returns a sampler for n. It is empty until Run is called.
func NewSampler(n *Node) *Sampler { return &Sampler{node: n} }

// Run takes a sample every second until ctx ends.
func (p *Sampler) Run(ctx context.Context) {
	p.last, _ = p.node.totals()
	every := time.NewTicker(sampleEvery)
	defer every.Stop()
	for {
		select {
		case <-every.C:
			p.take()
		case <-ctx.Done():
			return
		}
	}
}

// Samples returns what is kept, oldest first.
func (p *Sampler) Samples() []Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := min(p.n, samplesKept)
	out := make([]Sample, 0, kept)
	for i := p.n - kept; i < p.n; i++ {
		out = append(out, p.ring[i%samplesKept])
	}
	return out
}

// take adds the second that has passed; or several, where the process was paused or
// had no time: what happened in them is spread evenly, so that no second stands out.
func (p *Sampler) take() {
	now, s := p.node.totals()
	for _, m := range p.node.Members() {
		if m.Alive && s.Role == Active {
			s.Lag = max(s.Lag, m.Lag)
		}
	}
	if p.at.IsZero() {
		p.at = s.At.Add(-sampleEvery)
	}
	passed := s.At.Sub(p.at) + sampleEvery/10 // a tick may come a little early
	seconds := min(int(passed/sampleEvery), samplesKept)
	if seconds == 0 { // a late tick has had this second already
		return
	}
	if p.at = p.at.Add(time.Duration(seconds) * sampleEvery); seconds == samplesKept {
		p.at = s.At // what is older is not kept
	}
	last := p.last
	p.last = now
	p.mu.Lock()
	defer p.mu.Unlock()
	for left := seconds; left > 0; left-- {
		one := s
		one.At = s.At.Add(-time.Duration(left-1) * sampleEvery)
		one.Grants, one.Releases = part(now.grants-last.grants, left, seconds), part(now.releases-last.releases, left, seconds)
		one.Timeouts, one.Expiries = part(now.timeouts-last.timeouts, left, seconds), part(now.expiries-last.expiries, left, seconds)
		p.ring[p.n%samplesKept] = one
		p.n++
	}
}

// part is what falls to one of so many seconds; all of them add up to n.
func part(n uint64, left, seconds int) uint32 {
	of := uint64(seconds)
	return uint32(n*uint64(left)/of - n*uint64(left-1)/of)
}

// totals are counts since the node's start.
type totals struct{ grants, releases, timeouts, expiries uint64 }

// totals returns the counts, and a sample of what is now. The waits since the
// last call go into the sample: there is one caller.
func (n *Node) totals() (totals, Sample) {
	n.mu.Lock()
	t := totals{n.answersLocked(locks.Granted), n.answersLocked(locks.Released), n.tally.timedOut.Total(), n.tally.expiries}
	st := n.table.Stats()
	s := Sample{Role: n.roleLocked(), Held: st.Held, Waiting: st.Waiters}
	fresh := t.grants - n.tally.grants
	n.tally.grants = t.grants
	waits := n.tally.waits
	n.tally.waits = waits0
	s.At = n.clock.wall(n.clock.now())
	n.mu.Unlock()
	s.WaitP50, s.WaitP99 = waits.quantile(fresh, 50), waits.quantile(fresh, 99)
	return t, s
}
