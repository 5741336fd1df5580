package node

import (
	"time"

	"holdfast/internal/locks"
)

// Client describes an open session for the dashboard and the API.
type Client struct {
	Session locks.Session
	Origin  locks.Origin
	Since   time.Time
}

// ClientDetail is a Client with its lock and buffer counts.
type ClientDetail struct {
	Client
	Holds   int // grants received on this session and still held
	Waiting int // queued acquires
	ClientReport
}

// ClientReport is the information about a client that only its transport has.
type ClientReport struct {
	Software string // name and version, as reported by the client
	Pending  int    // unanswered requests
	Buffered int    // bytes of unread responses
}

// Reporter is a Sink that can describe its client. Report may be called by any goroutine at any
// time; it must not block for long or call the node.
type Reporter interface {
	Report() ClientReport
}

// sessionScanChunk is how many session slots are visited per acquisition of the mutex.
const sessionScanChunk = 1000

// Clients lists the open sessions. Sessions that open or close during the call may or may not be
// included.
func (n *Node) Clients() []Client {
	var all []Client
	n.forEachSession(func(s *Session) { all = append(all, Client{s.id, s.origin, n.clock.wallTime(s.openedAt)}) })
	return all
}

// ClientDetails lists the open sessions with their details. It scans every grant in the table,
// which takes a few milliseconds per million.
func (n *Node) ClientDetails() []ClientDetail {
	var all []ClientDetail
	var sinks []Sink
	n.forEachSession(func(s *Session) {
		all = append(all, ClientDetail{Client: Client{s.id, s.origin, n.clock.wallTime(s.openedAt)}, Waiting: n.table.WaiterCount(s.id)})
		sinks = append(sinks, s.sink)
	})
	for i := range all {
		if r, ok := sinks[i].(Reporter); ok {
			all[i].ClientReport = r.Report()
		}
	}
	n.countHolds(all)
	return all
}

// countHolds sets the Holds field of each client. The clients must be sorted by slot.
func (n *Node) countHolds(clients []ClientDetail) {
	if len(clients) == 0 {
		return
	}
	last := clients[len(clients)-1].Session & slotMask
	bySlot := make([]*ClientDetail, last+1)
	for i := range clients {
		bySlot[clients[i].Session&slotMask] = &clients[i]
	}
	count := func(s locks.Session) {
		if s&slotMask <= last {
			if c := bySlot[s&slotMask]; c != nil && c.Session == s {
				c.Holds++
			}
		}
	}
	for cursor, more := uint32(0), true; more; more = cursor != 0 {
		n.mu.Lock()
		cursor = n.table.ScanGrants(cursor, count)
		n.mu.Unlock()
	}
}

// forEachSession calls fn, under the mutex, for each open session.
func (n *Node) forEachSession(fn func(s *Session)) {
	for at := 0; ; at += sessionScanChunk {
		n.mu.Lock()
		slots := n.sessions.slots
		if at >= len(slots) {
			n.mu.Unlock()
			return
		}
		for _, s := range slots[at:min(at+sessionScanChunk, len(slots))] {
			if s != nil {
				fn(s)
			}
		}
		n.mu.Unlock()
	}
}

// Frozen reports whether the node is active but temporarily grants nothing, as during a switchover
// or while it checks its peers after a process pause.
func (n *Node) Frozen() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.engine.Frozen() && n.isActiveLocked()
}
