package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// Client holds connections to the nodes of one Holdfast server or cluster and
// takes locks through them. It may be used by any number of goroutines.
type Client struct {
	// Static.
	cfg        config
	clock      clock
	configured int // connections to configured addresses
	ctx        context.Context
	cancel     context.CancelCauseFunc
	wg         sync.WaitGroup // every goroutine of the client, but for the send queues and
	telling    sync.WaitGroup // those that run callbacks of WithContended

	// Safe for use by several goroutines.
	calls     callPool
	groups    sync.Pool // of *group
	tickets   ticketSource
	scheduler scheduler
	watchdog  scheduler // only for bindings, so that no logger or observer can delay them
	renewals  sendQueue // extends and reattaches locks
	cleanups  sendQueue
	count     counters
	usable    atomic.Pointer[[]*conn]
	turn      atomic.Uint64
	failures  atomic.Uint64 // attempts to connect that failed
	known     atomic.Bool   // who is the active: it has said so itself, or served
	closing   atomic.Bool
	closed    chan struct{}  // closed by Close when it begins
	dismissed sync.WaitGroup // callers that Close has woken and that still have a request under way
	done      chan struct{}  // closed by Close when it is through

	// Lock order: mu before conn.mu; scheduler.mu before watchdog.mu and a sendQueue's.
	mu          sync.Mutex  // guards what follows
	endpoints   []*endpoint // configured ones first
	active      string      // conn.name of the active; empty = none known
	hearsay     int         // redirects followed since a node has served; 0 = active is sure
	served      instant     // when the last active was lost; 0 = none was yet
	discovery   discovery
	scouting    scouting
	changed     chan struct{}
	unreachable map[string]instant // addresses named by nodes that are not to be dialled until then
	down        bool               // Close ends the connections: no new ones
}

// New returns a Client for the nodes at addrs. Each is host:port, or a host, which
// means port 7620. It connects in the background; see Ready. A single address gets two
// connections, so that losing one interrupts nothing. The error lists all invalid
// arguments.
func New(addrs []string, opts ...Option) (*Client, error) {
	cfg := defaults()
	for _, addr := range addrs {
		cfg.addrs = append(cfg.addrs, withDefaultPort(addr))
	}
	for _, opt := range opts {
		opt(&cfg)
	}
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("holdfast client: %w", err)
	}
	c := &Client{
		cfg: cfg, clock: newClock(),
		closed: make(chan struct{}), done: make(chan struct{}), changed: make(chan struct{}),
		unreachable: make(map[string]instant), scouting: scouting{resolving: make(map[string]bool)},
	}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.usable.Store(&[]*conn{})
	c.scheduler.init(c.clock)
	c.watchdog.init(c.clock)
	c.discovery.c, c.discovery.who = c, &c.discovery
	c.start()
	return c, nil
}

func (c *Client) start() {
	c.wg.Go(func() { c.scheduler.run(c.ctx.Done()) })
	c.wg.Go(func() { c.watchdog.run(c.ctx.Done()) })
	addrs := c.cfg.addrs
	if len(addrs) == 1 {
		addrs = []string{addrs[0], addrs[0]}
	}
	c.configured = len(addrs)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range addrs {
		c.startLocked(&endpoint{c: c, addr: addr, kick: make(chan struct{}, 1)})
	}
	c.scoutNamesLocked(c.clock.now())
}

// Close shuts the client down and waits for its goroutines. Waiting calls get
// ErrClosed, and Close spends up to a second cancelling their requests. Locks that are
// still held count as lost but remain on the server until they expire, so release them
// first. A second call returns ErrClosed.
func (c *Client) Close() error {
	if c.closing.Swap(true) {
		<-c.done
		return ErrClosed
	}
	close(c.closed)
	c.dismiss()
	c.awaitCleanups(func() bool { return len(c.scheduler.owed) == 0 })
	c.loseAll() // before the connections close, which starts the grace of bound locks

	c.mu.Lock()
	c.down = true
	for _, m := range c.endpoints {
		switch {
		case m.conn != nil:
			m.conn.close(ErrClosed)
		case m.nc != nil:
			m.nc.Close()
		}
	}
	c.mu.Unlock()
	c.cancel(ErrClosed)
	c.wg.Wait()
	c.renewals.close()
	c.cleanups.close()
	c.loseAll()      // those granted meanwhile
	c.telling.Wait() // last: a callback may wait for the end of its lock
	close(c.done)
	return nil
}

func (c *Client) loseAll() {
	for _, l := range c.scheduler.everything() {
		l.lose(LostClosed)
	}
}

// dismiss wakes every caller that waits for an answer, and waits until each
// has given its request up.
func (c *Client) dismiss() {
	c.mu.Lock()
	var conns []*conn
	for _, m := range c.endpoints {
		if m.conn != nil {
			conns = append(conns, m.conn)
		}
	}
	c.mu.Unlock()
	for _, n := range conns {
		n.dismiss()
	}
	c.dismissed.Wait()
}

// dismiss wakes the callers that wait on n. Their calls stay until they are
// answered; see call.roused.
func (n *conn) dismiss() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closing = true
	for _, cl := range n.table.calls {
		if cl != nil && cl.owner == nil {
			n.c.dismissed.Add(1)
			cl.dismissed = true
			cl.rouse()
		}
	}
}
