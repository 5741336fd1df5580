package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// listen opens both ports.
func (d *Daemon) listen() (err error) {
	keepalive := net.KeepAliveConfig{
		Enable: true, Idle: d.cfg.Keepalive.Duration(), Interval: d.cfg.Keepalive.Duration(), Count: 3,
	}
	lc := net.ListenConfig{KeepAliveConfig: keepalive}
	// Go enables Multipath TCP on listeners by default. It has no benefit here, and its sockets
	// support fewer options.
	lc.SetMultipathTCP(false)
	if d.nativeListener, err = lc.Listen(context.Background(), "tcp", string(d.cfg.NativeAddr)); err != nil {
		return fmt.Errorf("HOLDFAST_NATIVE_ADDR: %w%s", err, listenAdvice(err))
	}
	if d.httpListener, err = lc.Listen(context.Background(), "tcp", string(d.cfg.HTTPAddr)); err != nil {
		return fmt.Errorf("HOLDFAST_HTTP_ADDR: %w%s", err, listenAdvice(err))
	}
	spare := &spareDescriptor{}
	spare.reserve()
	d.nativeListener = &acceptor{deadlineListener: d.nativeListener.(*net.TCPListener), spare: spare, portName: "native", node: d.node, log: d.log}
	d.httpListener = &acceptor{deadlineListener: d.httpListener.(*net.TCPListener), spare: spare, portName: "HTTP", node: d.node, log: d.log}
	return nil
}

// listenAdvice returns advice to append to a listen error, or "".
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

func isLoopback(ln net.Listener) bool {
	addr, ok := ln.Addr().(*net.TCPAddr)
	return ok && addr.IP.IsLoopback()
}
