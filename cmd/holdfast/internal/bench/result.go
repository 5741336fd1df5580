package bench

import (
	"cmp"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Result holds the measurements of one run.
type Result struct {
	Workload    Workload          `json:"workload"`
	Transport   Transport         `json:"transport"`
	Connections int               `json:"connections"`
	Depth       int               `json:"depth"`
	Keys        int               `json:"keys"`
	Operation   string            `json:"operation"` // what Operations counts
	Operations  uint64            `json:"operations"`
	Seconds     float64           `json:"seconds"` // measured time; handoff: from the first release of each round to its last
	Rate        float64           `json:"operations_per_second"`
	Latency     Latency           `json:"latency_us"`
	Order       *Order            `json:"order,omitempty"` // handoff only
	Errors      map[string]uint64 `json:"errors,omitempty"`
	Failure     string            `json:"failure,omitempty"` // error of the first failed connection
	Refusal     string            `json:"refusal,omitempty"` // the server's reason for one of the refused requests
	Partial     bool              `json:"partial"`           // the run was interrupted
}

// Latency holds latency percentiles of single requests (or of handoffs), in microseconds, with two
// significant digits.
type Latency struct {
	Samples int64   `json:"samples"`
	P50     float64 `json:"p50"`
	P90     float64 `json:"p90"`
	P99     float64 `json:"p99"`
	P999    float64 `json:"p99.9"`
	Max     float64 `json:"max"`
}

// Order compares the grant order in the handoff workload with the order of the acquires.
type Order struct {
	Rounds     int `json:"rounds"`
	Pairs      int `json:"pairs"`       // pairs of waiters compared, each within one round
	Inverted   int `json:"inverted"`    // pairs in which the later waiter was granted first
	TwoHolders int `json:"two_holders"` // grants while another waiter held the key, or with a token that did not increase
}

// Violated reports whether the server violated FIFO order, mutual exclusion or increasing tokens.
func (o *Order) Violated() bool { return o != nil && (o.Inverted > 0 || o.TwoHolders > 0) }

// addRound counts the pairs and inversions of one round. grants lists the waiters' queue positions
// in grant order.
func (o *Order) addRound(grants []int) {
	for i, earlier := range grants {
		for _, later := range grants[i+1:] {
			o.Pairs++
			if later < earlier {
				o.Inverted++
			}
		}
	}
}

var operationNames = map[Workload]string{
	Closed: "acquire+release", Pipelined: "acquire+release", Handoff: "hand-off", Held: "acquire",
}

// buildResult sums the workers' measurements.
func (r *run) buildResult(elapsed time.Duration) *Result {
	c := &r.cfg
	res := &Result{
		Workload: c.Workload, Transport: cmp.Or(c.Transport, Native), Connections: c.Connections, Depth: c.Depth, Keys: c.Keys,
		Operation: operationNames[c.Workload], Seconds: elapsed.Seconds(), Errors: r.totalFailures().byName(),
	}
	hist := newHistogram()
	for _, w := range r.workers {
		if w.err != nil && res.Failure == "" {
			res.Failure = w.err.Error()
		}
		res.Refusal = cmp.Or(res.Refusal, w.refusal)
		res.Operations += w.measuredOps
		hist.Merge(w.latencyHist)
	}
	if elapsed > 0 {
		res.Rate = float64(res.Operations) / elapsed.Seconds()
	}
	res.Latency = latencyPercentiles(hist)
	return res
}

func (r *run) totalFailures() *failureCounts {
	var sum failureCounts
	for _, w := range r.workers {
		sum.merge(&w.failures)
	}
	return &sum
}

func latencyPercentiles(h *hdrhistogram.Histogram) Latency {
	if h.TotalCount() == 0 {
		return Latency{}
	}
	at := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1e3 }
	return Latency{
		Samples: h.TotalCount(),
		P50:     at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(h.Max()) / 1e3,
	}
}
