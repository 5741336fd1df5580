package belief

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Hosts are numbered: the nodes, then the hosts of the programs, whose paths to the nodes have
// faults, and then those whose paths have none.
const (
	firstProgramHost = maxNodes
	balancerHost     = firstProgramHost + numClients
)

func isProgramHost(host int) bool { return firstProgramHost <= host && host < balancerHost }

func hostIP(host int) net.IP { return net.IPv4(10, 0, byte(host>>7), byte(host&127+1)) }

// endpoint is a host's port.
type endpoint struct{ host, port int }

func (e endpoint) String() string { return fmt.Sprintf("%s:%d", hostName(e.host), e.port) }

func hostName(host int) string {
	if host < maxNodes {
		return nodeNames[host]
	}
	return hostIP(host).String()
}

// network is guarded by world.mu.
type network struct {
	listeners map[endpoint]*listener
	conns     []*conn              // the dialling ends
	cutUntil  map[[2]int]time.Time // by sender and receiver: when the partition ends
	backlogs  map[[2]int]span      // by sender and receiver: when data is delivered at a third of its pace
	lastHost  int

	isolatedUntil map[int]time.Time // by rank: until when no host reaches the node
}

// cutForLocked returns for how much longer nothing gets from one host to another.
func (n *network) cutForLocked(from, to int) time.Duration {
	return max(time.Until(n.cutUntil[[2]int{from, to}]), time.Until(n.isolatedUntil[from]), time.Until(n.isolatedUntil[to]))
}

// newHost returns a host whose paths have no faults.
func (w *world) newHost() (host int) {
	w.withLock(func() {
		w.lastHost++
		host = w.lastHost
	})
	return host
}

// lane is one direction of a connection. Like TCP, it delays data but keeps its order.
type lane struct {
	w            *world
	from, to     int
	sender       *process  // nil for a client
	stalledUntil time.Time // nothing is delivered before this time
	heldUntil    time.Time // the same, without a backoff
	queue        []segment
	discards     bool // data that is still queued never arrives
}

type segment struct {
	due     time.Duration
	deliver func() // called with world.mu locked
}

func (l *lane) sendLocked(deliver func()) {
	now, backlog := l.w.now(), l.w.backlogs[[2]int{l.from, l.to}]
	if l.queue = append(l.queue, segment{min(now+2*(now-backlog.from), backlog.to), deliver}); len(l.queue) == 1 {
		time.AfterFunc(1+l.w.netRand.durationUpTo(3*ms), l.run)
	}
}

func (l *lane) run() {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if wait := max(l.sender.frozenForLocked(), time.Until(l.heldUntil)); wait > 0 {
		time.AfterFunc(wait, l.run)
		return
	}
	if wait := max(time.Until(l.stalledUntil), w.cutForLocked(l.from, l.to)); wait > 0 && w.now() < faultsEndAt {
		time.AfterFunc(w.clampToFaultPhase(wait+w.netRand.durationUpTo(wait/2)), l.run) // retransmission backs off
		return
	}
	for i, s := range l.queue {
		if s.due > w.now() {
			l.queue = l.queue[i:]
			time.AfterFunc(s.due-w.now(), l.run)
			return
		}
		s.deliver()
	}
	l.queue = l.queue[:0]
}

// conn is one end of a connection, guarded by world.mu.
type conn struct {
	out     lane
	peer    *conn
	tap     func(data []byte) []byte // sees the written bytes and may change them
	in      []byte
	changed chan struct{} // not nil while a Read waits

	eof, closed, closedForWriting bool
	reset                         bool // the other end has received data after it was closed
	losesGrant                    bool // the connection breaks instead of bringing the next grant

	readDeadline, writeDeadline time.Time
}

func (c *conn) notifyLocked() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && time.Until(deadline) <= 0 }

func (c *conn) Read(p []byte) (int, error) {
	w := c.out.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		wait := c.out.sender.frozenForLocked()
		switch {
		case wait > 0:
		case c.closed:
			return 0, net.ErrClosed
		case hasPassed(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case len(c.in) > 0:
			n := copy(p, c.in)
			if c.in = c.in[n:]; c.out.sender != nil {
				c.out.sender.sampleSoonLocked()
			}
			return n, nil
		case c.eof:
			return 0, io.EOF
		case !c.readDeadline.IsZero():
			wait = time.Until(c.readDeadline)
		}
		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		changed := c.changed
		var late <-chan time.Time
		if wait > 0 {
			late = time.After(wait)
		}
		w.mu.Unlock()
		select {
		case <-changed:
		case <-late:
		}
		w.mu.Lock()
	}
}

func (c *conn) Write(p []byte) (int, error) {
	w, data := c.out.w, slices.Clone(p)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.reset || c.closedForWriting:
		return 0, syscall.EPIPE
	case hasPassed(c.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	}
	if c.tap != nil {
		data = c.tap(data)
	}
	if c.isLostLocked(1) {
		c.out.stalledUntil = time.Now().Add(w.netRand.durationUpTo(5 * sec))
	}
	c.out.sendLocked(func() {
		if c.out.discards {
			return
		}
		if c.peer.closed {
			c.peer.out.sendLocked(func() { c.reset = true })
			return
		}
		c.peer.in = append(c.peer.in, data...)
		c.peer.notifyLocked()
	})
	return len(p), nil
}

// isLostLocked draws a fault of this connection alone, that is rarer than packet loss by a factor.
func (c *conn) isLostLocked(factor int) bool {
	w := c.out.w
	return w.lossOneIn > 0 && (isProgramHost(c.out.from) || isProgramHost(c.out.to)) &&
		faultsBeginAt < w.now() && w.now() < faultsEndAt && w.netRand.intN(int64(factor*w.lossOneIn)) == 0
}

func (c *conn) closeWriteLocked() {
	if !c.closedForWriting {
		c.closedForWriting = true
		c.out.sendLocked(func() {
			c.peer.eof = true
			c.peer.notifyLocked()
		})
	}
}

func (c *conn) closeLocked() {
	c.closed, c.in = true, nil
	c.closeWriteLocked()
	c.notifyLocked()
}

func (c *conn) update(f func()) error {
	c.out.w.withLock(f)
	return nil
}

func (c *conn) Close() error         { return c.update(c.closeLocked) }
func (c *conn) CloseWrite() error    { return c.update(c.closeWriteLocked) }
func (c *conn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: hostIP(c.out.from), Port: 1} }
func (c *conn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: hostIP(c.out.to), Port: 1} }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *conn) SetWriteDeadline(t time.Time) error { return c.update(func() { c.writeDeadline = t }) }

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.update(func() {
		c.readDeadline = t
		c.notifyLocked()
	})
}

type listener struct {
	w       *world
	at      endpoint
	owner   *process // nil for the balancer
	backlog chan *conn
	closed  chan struct{}
}

func (w *world) listen(at endpoint, owner *process) *listener {
	l := &listener{w, at, owner, make(chan *conn, 1024), make(chan struct{})}
	w.withLock(func() { w.listeners[at] = l })
	return l
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{IP: hostIP(l.at.host), Port: l.at.port} }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		l.owner.awaitThaw()
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.w.withLock(l.closeLocked)
	return nil
}

func (l *listener) closeLocked() {
	if l.w.listeners[l.at] != l {
		return
	}
	delete(l.w.listeners, l.at)
	close(l.closed)
	for {
		select {
		case c := <-l.backlog:
			c.closeLocked()
		default:
			return
		}
	}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialer returns the dial function of a client's host. The ledger reads its native connections.
func (w *world) dialer(from int) dialFunc {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		c, err := w.dial(ctx, from, nil, addr)
		if err == nil && parseEndpoint(addr).port != httpPort {
			w.withLock(func() { w.installTapsLocked(c.(*conn)) })
		}
		return c, err
	}
}

func parseEndpoint(addr string) endpoint {
	name, port, err := net.SplitHostPort(addr)
	host := slices.Index(nodeNames, must(name, err))
	if host < 0 {
		ip := net.ParseIP(name).To4()
		host = int(ip[2])<<7 | int(ip[3]-1)
	}
	return endpoint{host, must(strconv.Atoi(port))}
}

// dial connects a host, or a node's process on it, to addr. It waits while the path is cut.
func (w *world) dial(ctx context.Context, from int, owner *process, addr string) (net.Conn, error) {
	to := parseEndpoint(addr)
	for wait := ms; wait > 0; {
		sleep(ctx, wait)
		if owner.awaitThaw(); ctx.Err() != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		}
		w.withLock(func() {
			wait = max(w.cutForLocked(from, to.host), w.cutForLocked(to.host, from))
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.listeners[to]
	if l == nil || owner != nil && owner.dead {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	near := &conn{out: lane{w: w, from: from, to: to.host, sender: owner}}
	near.peer = &conn{out: lane{w: w, from: to.host, to: from, sender: l.owner}, peer: near}
	w.conns = append(slices.DeleteFunc(w.conns, func(c *conn) bool { return c.closed && c.peer.closed }), near)
	select {
	case l.backlog <- near.peer:
	default: // the process is frozen and its backlog is full
		near.peer.closeLocked()
	}
	return near, nil
}
