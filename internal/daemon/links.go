package daemon

import (
	"context"
	"net"
	"slices"

	"holdfast/internal/replica/link"
)

// buildLinks creates the transport between this node and its peers, if it has any.
func (d *Daemon) buildLinks() (err error) {
	if len(d.cfg.Peers) == 0 {
		return nil
	}
	cfg := d.cfg.LinkConfig()
	cfg.Secrets, cfg.Log = d.clusterSecrets, d.rootLogger.Component("link")
	if d.certs != nil {
		cfg.TLS = d.certs.Client
	}
	if dial := d.host.Dial; dial != nil {
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }
	}
	if d.links, err = link.New(cfg); err != nil {
		return err
	}
	d.node.Connect(d.links)
	return nil
}

// clusterSecrets returns the current cluster secrets, which SIGHUP can change.
func (d *Daemon) clusterSecrets() []string { return *d.secrets.Load() }

// replaceSecrets sets the cluster secrets and reports whether they changed. The transport notices by itself, and
// replaces the links that were authenticated with a removed secret.
func (d *Daemon) replaceSecrets(secrets []string) (changed bool) {
	old := d.secrets.Swap(&secrets)
	return old != nil && !slices.Equal(*old, secrets)
}

// startLinks runs the peer transport in a goroutine until closeLinks is called.
func (d *Daemon) startLinks() {
	d.linksDone = make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	d.stopLinks = cancel
	d.goroutines.Go(func() {
		defer close(d.linksDone)
		d.reportFailure("peer links", d.links.Run(ctx, d.node))
	})
}

// closeLinks closes the peer links and waits until the transport has stopped.
func (d *Daemon) closeLinks() {
	if d.links == nil {
		return
	}
	d.stopLinks()
	<-d.linksDone
}
