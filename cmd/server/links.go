package main

import (
	"context"
	"net"
	"slices"

	"holdfast/internal/replica/link"
)

// buildLinks makes what carries messages between this node and its peers.
func (d *daemon) buildLinks() (err error) {
	if len(d.cfg.Peers) == 0 {
		return nil
	}
	cfg := d.cfg.Links()
	cfg.Secrets, cfg.Log = d.clusterSecrets, d.logs.Component("link")
	if d.certs != nil {
		cfg.TLS = d.certs.Client
	}
	if d.links, err = link.New(cfg); err != nil {
		return err
	}
	d.node.Connect(d.links)
	return nil
}

// clusterSecrets are those that count now: SIGHUP may change them.
func (d *daemon) clusterSecrets() []string { return *d.secrets.Load() }

// replaceSecrets sets the cluster secrets and reports whether they changed. The transport notices by itself, and
// replaces the links that were authenticated with a removed secret.
func (d *daemon) replaceSecrets(fresh []string) (changed bool) {
	old := d.secrets.Swap(&fresh)
	return old != nil && !slices.Equal(*old, fresh)
}

// runLinks carries messages until shutdown ends it.
func (d *daemon) runLinks() {
	d.linksEnded = make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	d.stopLinks = cancel
	d.running.Go(func() {
		defer close(d.linksEnded)
		d.report("peer links", d.links.Run(ctx, d.node))
	})
}

// endLinks closes the links and waits until nothing more comes of them.
func (d *daemon) endLinks() {
	if d.links == nil {
		return
	}
	d.stopLinks()
	<-d.linksEnded
}

// warnHidden tells of ports that only this machine reaches, although the peers list sends others here.
func (d *daemon) warnHidden() {
	entry, remote := d.cfg.RemoteEntry()
	if !remote {
		return
	}
	for _, port := range []struct {
		setting string
		ln      net.Listener
	}{{"HOLDFAST_NATIVE_ADDR", d.tcp}, {"HOLDFAST_HTTP_ADDR", d.http}} {
		if isLoopback(port.ln) {
			d.log.Warn("listening on loopback only, but HOLDFAST_PEERS lists this node at another address",
				"event", "hidden", "setting", port.setting, "address", port.ln.Addr().String(), "peers_entry", entry)
		}
	}
}
