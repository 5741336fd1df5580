package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"holdfast/internal/base/errno"
)

// listen opens both ports.
func (d *Daemon) listen() (err error) {
	spare := &spareDescriptor{}
	if d.nativeListener, err = d.listenOn(string(d.cfg.NativeAddr), "native", spare); err != nil {
		return fmt.Errorf("HOLDFAST_NATIVE_ADDR: %w%s", err, listenAdvice(err))
	}
	if d.httpListener, err = d.listenOn(string(d.cfg.HTTPAddr), "HTTP", spare); err != nil {
		spare.release()
		return fmt.Errorf("HOLDFAST_HTTP_ADDR: %w%s", err, listenAdvice(err))
	}
	return nil
}

func (d *Daemon) listenOn(addr, portName string, spare *spareDescriptor) (net.Listener, error) {
	if d.host.Listen != nil {
		return d.host.Listen(addr)
	}
	keepalive := net.KeepAliveConfig{
		Enable: true, Idle: d.cfg.Keepalive.Duration(), Interval: d.cfg.Keepalive.Duration(), Count: 3,
	}
	lc := net.ListenConfig{KeepAliveConfig: keepalive}
	// Go enables Multipath TCP on listeners by default. It has no benefit here, and its sockets
	// support fewer options.
	lc.SetMultipathTCP(false)
	ln, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	spare.reserve()
	return &acceptor{deadlineListener: ln.(*net.TCPListener), spare: spare, portName: portName, node: d.node, log: d.log}, nil
}

// listenAdvice returns advice to append to a listen error, or "".
func listenAdvice(err error) string {
	switch {
	case errno.Is(err, syscall.EADDRINUSE):
		return "; stop the process that uses the port, or choose other ports with --native-addr and --http-addr"
	case errno.Is(err, syscall.EADDRNOTAVAIL):
		return "; use an address of this machine, or :PORT for every interface"
	case errors.Is(err, syscall.EACCES):
		return "; use a port above 1023, or grant holdfastd CAP_NET_BIND_SERVICE"
	}
	return ""
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
