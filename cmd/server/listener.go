package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"time"

	"holdfast/internal/node"
)

// deafTime is how long a port may accept nobody before the node hands over: longer than a burst of connections lasts, and
// shorter than clients put up with.
const deafTime = 5 * time.Second

// acceptor is a listener that notices when it can't accept any more: most often the process, or the machine, has no file
// descriptor left. Whoever serves it tries again after a pause, and this makes sure that it does so whatever the error.
// Connections that stand, the links to peers among them, go on meanwhile: so an active can still hand over to a node that
// clients reach.
type acceptor struct {
	net.Listener
	port string
	node interface{ HandoffUnreachable() node.HandoffResult }
	log  *slog.Logger

	// Owned by the goroutine that accepts.
	since time.Time // of the first failure in a row; zero: the last accept was good
	asked time.Time // when the node was asked to hand over last
}

// Accept returns the next connection, or an error that passes, unless the listener is closed.
func (a *acceptor) Accept() (net.Conn, error) {
	nc, err := a.Listener.Accept()
	switch {
	case err == nil:
		a.recovered()
		return nc, nil
	case errors.Is(err, net.ErrClosed):
		return nil, err
	}
	a.failed(time.Now(), err)
	return nil, passing{err}
}

func (a *acceptor) recovered() {
	if !a.asked.IsZero() {
		a.log.Info("connections can be accepted again", "event", "accept", "port", a.port)
	}
	a.since, a.asked = time.Time{}, time.Time{}
}

// failed hands over once it has gone on for too long. Where no other node is in step, it asks again after the same time.
func (a *acceptor) failed(now time.Time, err error) {
	if a.since.IsZero() {
		a.since = now
	}
	if now.Sub(a.since) < deafTime || !a.asked.IsZero() && now.Sub(a.asked) < deafTime {
		return
	}
	a.asked = now
	outcome := "no other node is in step: this one serves on, but only who is connected"
	switch a.node.HandoffUnreachable() {
	case node.HandoffBegun:
		outcome = "the service goes to another node; it does not come back before this one was restarted or an operator hands it back"
	case node.HandoffNotActive:
		outcome = "another node is the active"
	case node.HandoffInProgress:
		outcome = "the service is on its way to another node already"
	}
	a.log.Error("no connection can be accepted: if file descriptors are short, raise ulimit -n or lower HOLDFAST_MAX_CONNECTIONS",
		"event", "accept", "port", a.port, "for", now.Sub(a.since).Round(time.Second).String(), "err", err, "outcome", outcome)
}

// passing is an error after which net/http accepts again.
type passing struct{ error }

func (passing) Timeout() bool   { return false }
func (passing) Temporary() bool { return true }
func (p passing) Unwrap() error { return p.error }

// listenAdvice says what to do about an address at which a node can't listen.
func listenAdvice(err error) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return "; stop the process that uses the port, or choose other ports with --native-addr and --http-addr"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "; use an address of this machine, or :PORT for every interface"
	case errors.Is(err, syscall.EACCES):
		return "; use a port above 1023, or grant holdfastd CAP_NET_BIND_SERVICE"
	}
	return ""
}

// listen opens both ports.
func (d *daemon) listen() (err error) {
	keepalive := net.KeepAliveConfig{
		Enable: true, Idle: d.cfg.Keepalive.Duration(), Interval: d.cfg.Keepalive.Duration(), Count: 3,
	}
	lc := net.ListenConfig{KeepAliveConfig: keepalive}
	// Multipath TCP is Go's default for listeners and brings nothing here, but sockets that know fewer options.
	lc.SetMultipathTCP(false)
	if d.tcp, err = lc.Listen(context.Background(), "tcp", string(d.cfg.NativeAddr)); err != nil {
		return fmt.Errorf("HOLDFAST_NATIVE_ADDR: %w%s", err, listenAdvice(err))
	}
	if d.http, err = lc.Listen(context.Background(), "tcp", string(d.cfg.HTTPAddr)); err != nil {
		return fmt.Errorf("HOLDFAST_HTTP_ADDR: %w%s", err, listenAdvice(err))
	}
	d.tcp = &acceptor{Listener: d.tcp, port: "native", node: d.node, log: d.log}
	d.http = &acceptor{Listener: d.http, port: "HTTP", node: d.node, log: d.log}
	return nil
}

func isLoopback(ln net.Listener) bool {
	addr, ok := ln.Addr().(*net.TCPAddr)
	return ok && addr.IP.IsLoopback()
}
