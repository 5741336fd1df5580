package daemon

import (
	"context"

	"holdfast/internal/node/backfill"
)

// newBackfillService returns a service that exchanges lock history with the peers.
func (d *Daemon) newBackfillService() *backfill.Service {
	s := &backfill.Service{Node: d.node, Peers: map[string]string{}, Secrets: d.clusterSecrets, Dial: d.links.DialPeer, Log: d.rootLogger.Component("history")}
	s.Throttle = d.links.Throttle
	s.FailureTimeout = d.cfg.Suspicion.Duration()
	for _, p := range d.cfg.LinkConfig().Peers {
		s.Peers[p.Name] = p.URL
	}
	if d.certs != nil {
		s.TLS = d.certs.Client
	}
	return s
}

// startObservers starts the goroutines that observe the node without changing its state: sampling,
// deadlock detection and history backfill.
func (d *Daemon) startObservers(ctx context.Context) {
	d.goroutines.Go(func() { d.sampler.Run(ctx) })
	d.goroutines.Go(func() { d.node.WatchQueues(ctx) })
	if d.backfill != nil {
		d.goroutines.Go(func() { d.backfill.Run(ctx) })
	}
}
