package client

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"
)

// Event describes a change in a client's state; see WithObserver. Fields that do not apply to its
// Kind are empty.
type Event struct {
	Kind  EventKind
	Addr  string // the connection's address; for EventMoved and EventActive, the active node's if known
	Node  string // the name of that node
	Key   string // the lock's key
	Token uint64 // the lock's fencing token
	Err   error  // EventDisconnected: the cause; EventLost: the *LostError; EventUnavailable: the *ServerError
}

// EventKind is the type of an Event.
type EventKind uint8

// The kinds of events.
const (
	EventConnected    EventKind = iota + 1 // a node has accepted the client's hello
	EventDisconnected                      // a connection has ended
	EventActive                            // a different node is now known to be active
	EventMoved                             // a node redirected a request
	EventGranted
	EventExtended
	EventReleased
	EventLost
	EventUnavailable // a node refused one try of an acquire for now
)

var eventNames = [...]string{
	EventConnected: "connected", EventDisconnected: "disconnected", EventActive: "active", EventMoved: "moved",
	EventGranted: "granted", EventExtended: "extended", EventReleased: "released", EventLost: "lost",
	EventUnavailable: "unavailable",
}

// String returns the name of the kind, such as "connected".
func (k EventKind) String() string {
	if int(k) < len(eventNames) && eventNames[k] != "" {
		return eventNames[k]
	}
	return fmt.Sprintf("event %d", uint8(k))
}

// emit calls the observer. No mutex may be held.
func (c *Client) emit(e Event) {
	if c.cfg.observe != nil {
		c.cfg.observe(e)
	}
}

// reportActiveChanged logs and emits a change of the active node.
func (c *Client) reportActiveChanged(addr, node string) {
	c.cfg.log.Info("active", "addr", addr, "node", node)
	c.emit(Event{Kind: EventActive, Addr: addr, Node: node})
}

// counters is the atomic form of Counters.
type counters struct {
	acquires, grants, notGranted, releases, extensions, lost atomic.Uint64
	retries, redirects, connects, pings, leftToLeases        atomic.Uint64
}

// Counters holds a client's totals since it was created.
type Counters struct {
	Acquires     uint64 // acquire attempts, counted per key
	Grants       uint64 // attempts that were granted
	NotGranted   uint64 // attempts that ended without a grant
	Extensions   uint64
	Releases     uint64 // releases that the server confirmed
	Lost         uint64 // locks that ended without a release
	Retries      uint64 // requests repeated for lack of a response
	Redirects    uint64 // responses that named another node
	Connects     uint64 // connections made
	Pings        uint64
	LeftToLeases uint64 // locks that could not be released and were left to expire
}

// ConnStatus is the state of one connection.
type ConnStatus struct {
	Addr      string
	Node      string // the node last seen at this address, if any
	Followed  bool   // an extra connection: from a redirect, the cluster's node list, a DNS name or a load balancer
	Connected bool
	Standby   bool      // connected, and known not to be the active node
	Since     time.Time // when it last connected or disconnected; zero if never
	Pending   int       // requests in flight
	Err       error     // why it is not connected, if it is not
}

// Status is a snapshot of a client.
type Status struct {
	Active   string // name of the active node, or its address if it has none; empty = none known
	Held     int    // locks held
	Cleanups int    // cancellations and releases in progress in the background, which Close would cut short
	Conns    []ConnStatus
	Counters Counters

	// The lease settings of the active node or, if that is not connected, of another.
	// They are zero while no node is connected.
	DefaultLease, MaxLease time.Duration
}

// Status returns the client's connections and counters.
func (c *Client) Status() Status {
	s := Status{Held: c.registry.heldCount(), Cleanups: c.registry.cleanupCount(), Counters: c.counters.snapshot()}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Active = c.active
	for _, e := range c.endpoints {
		cs := ConnStatus{Addr: cmp.Or(e.dialAddr, e.addr), Node: e.node, Followed: e.discovered, Since: e.stateSince, Err: e.err}
		if n := e.conn; n != nil {
			cs.Connected = true
			cs.Standby = n.standby
			cs.Err = nil
			cs.Pending = n.pendingCount()
			if s.MaxLease == 0 || n.nodeName() == c.active {
				s.DefaultLease, s.MaxLease = fromMillis(n.welcome.defaultLeaseMS), fromMillis(n.welcome.maxLeaseMS)
			}
		}
		s.Conns = append(s.Conns, cs)
	}
	return s
}

func (n *conn) pendingCount() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table.pendingCount()
}

func (k *counters) snapshot() Counters {
	return Counters{
		Acquires: k.acquires.Load(), Grants: k.grants.Load(), NotGranted: k.notGranted.Load(),
		Extensions: k.extensions.Load(), Releases: k.releases.Load(), Lost: k.lost.Load(),
		Retries: k.retries.Load(), Redirects: k.redirects.Load(), Connects: k.connects.Load(),
		Pings: k.pings.Load(), LeftToLeases: k.leftToLeases.Load(),
	}
}
