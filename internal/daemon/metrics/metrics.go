// Package metrics exports a node's metrics to Prometheus. It counts nothing itself: the node keeps
// its own counters, under its mutex or in atomics, and a scrape reads them. So exporting adds no
// cost to the request path, and no key or owner can become a label. docs/running/monitoring.md describes every
// metric.
package metrics

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"holdfast/internal/node"
	"holdfast/internal/storage/journal"
)

// Certificate is the state of a node's TLS certificate.
type Certificate struct {
	Expires    time.Time // the earliest expiry in its chain
	HasWarning bool
}

// Handler serves the metrics of n, of the process and of the Go runtime. It uses its own registry,
// so metrics that libraries register globally do not appear. certificate is nil without TLS, and j
// is nil if the node has no journal.
func Handler(n *node.Node, certificate func() Certificate, j *journal.Log) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		&collector{n, certificate, j},
	)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// maxScrapes limits concurrent scrapes, because each takes the node's mutex several times. Further
// ones get status 503.
const maxScrapes = 4
