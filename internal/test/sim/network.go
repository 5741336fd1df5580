package sim

import (
	"container/heap"
	"math"
	"math/rand/v2"
	"time"

	"holdfast/internal/replica"
)

// world is a virtual network and clock. It runs scheduled events in time order, all in one
// goroutine.
type world struct {
	lab *lab // nil if the run has no pool

	now          time.Duration
	queue        eventHeap
	lastEventSeq uint64
	rand         *rand.Rand
	cfg          replica.Config // shared by all nodes, except for the rank
	chunkSize    int            // claims per snapshot chunk
	nodes        []*process
	lastLinkID   uint64
	clockSkews   []time.Duration // error of each node's wall clock, read when its process starts

	cutPaths      map[[2]int]bool                 // paths (from, to) on which nothing gets through
	pathChangedAt map[[2]int]time.Duration        // when each path was last cut, healed or reset
	latency       func() time.Duration            // returns the latency of one message
	extraLatency  map[[2]int]time.Duration        // additional latency per path
	bandwidth     map[[2]int]int                  // bytes of events and snapshots per second, on narrow paths
	onSend        func(*process, replica.Message) // if set, sees every peer message

	sites         [replica.MaxNodes]time.Duration // each node's place on a line, as a one-way latency; see distance.go
	siteBandwidth int                             // bytes of bulk data per second between sites; 0 = unlimited
	queueDelay    time.Duration                   // how long a full queue between sites delays a message

	diskDelays [replica.MaxNodes]time.Duration // how long each node's fsync takes, if its disk is slow

	keyUsages []keyUsage // how the clients use each key; nil in a scenario with its own clients

	log            func(format string, args ...any)
	checker        *checker
	mode           clusterMode
	keepsTokenMark bool // nodes keep the token high-water mark across restarts
	largeSkews     bool // clocks may be far off, and may be set back
	usesJournal    bool // nodes journal their state before they reply
	neverCompacts  bool // journals are not rewritten at random, so an idle disk gets no writes
}

type scheduledEvent struct {
	at  time.Duration
	seq uint64
	do  func()
}

type eventHeap []scheduledEvent

func (q eventHeap) Len() int { return len(q) }
func (q eventHeap) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q eventHeap) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventHeap) Push(x any)   { *q = append(*q, x.(scheduledEvent)) }
func (q *eventHeap) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

func (w *world) after(d time.Duration, do func()) {
	w.lastEventSeq++
	heap.Push(&w.queue, scheduledEvent{w.now + d, w.lastEventSeq, do})
}

// run advances the clock by d, and runs the events that become due.
func (w *world) run(d time.Duration) {
	end := w.now + d
	for len(w.queue) > 0 && w.queue[0].at <= end && w.checker.violation == "" {
		e := heap.Pop(&w.queue).(scheduledEvent)
		w.now = e.at
		e.do()
	}
	w.now = end
}

// isPathStable reports whether the paths between two nodes have been intact and fast for at least
// d.
func (w *world) isPathStable(a, b int, d time.Duration) bool {
	for _, path := range [][2]int{{a, b}, {b, a}} {
		if w.cutPaths[path] || w.extraLatency[path] > 0 || w.bandwidth[path] > 0 || w.now-w.pathChangedAt[path] < d {
			return false
		}
	}
	return true
}

// extraRoundTrip returns the added latency of a round trip between two nodes. It is infinite if a
// path is cut or narrow, or has changed since the given time.
func (w *world) extraRoundTrip(a, b int, since time.Duration) (d time.Duration) {
	for _, path := range [][2]int{{a, b}, {b, a}} {
		if w.cutPaths[path] || w.bandwidth[path] > 0 || w.pathChangedAt[path] >= since {
			return math.MaxInt64
		}
		d += w.extraLatency[path]
	}
	return d
}

func (w *world) isCut(from, to int) bool { return w.cutPaths[[2]int{from, to}] }

// peerConn is one connection between nodes. Each direction is ordered. As in TCP, data on a cut
// path waits until the path heals or the connection closes.
type peerConn struct {
	id          replica.LinkID
	world       *world
	ends        [2]*process // ends[0] dialled
	bootIDs     [2]uint64
	established [2]bool
	closed      bool
	lastArrival [2]time.Duration // arrival time of the last message from each end
	busyUntil   [2]time.Duration // when the bulk data from each end will have passed the queue
	inFlight    [2][][]byte      // messages from each end that are not delivered yet
}

func (w *world) newConn(from, to *process) *peerConn {
	w.lastLinkID++
	return &peerConn{id: replica.LinkID(w.lastLinkID), world: w, ends: [2]*process{from, to}, bootIDs: [2]uint64{from.bootID, to.bootID}}
}

func (w *world) dial(from, to *process) {
	if w.oneWay(from.rank, to.rank) > 0 {
		w.dialDistant(from, to)
		return
	}
	boot := from.bootID
	up := func() bool { return from.isRunning(boot) }
	if w.isCut(from.rank, to.rank) || w.isCut(to.rank, from.rank) || to.paused {
		w.after(300*time.Millisecond, func() {
			if up() {
				from.deliverInput(replica.DialFailed{Peer: from.rankOf(to)})
			}
		})
		return
	}
	if !to.up {
		w.after(2*w.latency(), func() {
			if up() && !to.up {
				from.deliverInput(replica.DialFailed{Peer: from.rankOf(to), Refused: from.hadLink[to.rank]})
			}
		})
		return
	}
	l := w.newConn(from, to)
	there := w.latency() // the accepting end is established first
	w.after(there, func() { l.establish(1) })
	w.after(there+w.latency(), func() { l.establish(0) })
}

func (l *peerConn) isEndRunning(end int) bool { return l.ends[end].isRunning(l.bootIDs[end]) }

func (l *peerConn) establish(end int) {
	if l.closed || !l.isEndRunning(end) {
		l.close(1 - end)
		return
	}
	l.established[end] = true
	n := l.ends[end]
	n.peerConns = append(n.peerConns, l)
	n.hadLink[l.ends[1-end].rank] = true
	n.deliverInput(replica.LinkUp{Link: l.id, Dialled: end == 0})
	l.resumeDelivery(1 - end)
}

// transmitTime returns how long a bulk message from one end occupies its path.
func (l *peerConn) transmitTime(end, bytes int) time.Duration {
	rate := l.world.bandwidth[[2]int{l.ends[end].rank, l.ends[1-end].rank}]
	if rate == 0 {
		return 0
	}
	return time.Duration(bytes) * time.Second / time.Duration(rate)
}

// send queues a message from one end, and schedules its delivery. Later messages wait behind it.
func (l *peerConn) send(end int, data []byte, transmitTime time.Duration) {
	if l.closed {
		return
	}
	from, to := l.ends[end].rank, l.ends[1-end].rank
	l.inFlight[end] = append(l.inFlight[end], data)
	at := max(l.world.now+transmitTime+l.oneWay()+l.world.latency()+l.world.extraLatency[[2]int{from, to}], l.lastArrival[end])
	l.lastArrival[end] = at
	l.world.after(at-l.world.now, func() { l.deliver(end) })
}

// deliver delivers the next message from one end, unless the path is cut.
func (l *peerConn) deliver(end int) {
	if l.closed || !l.isEndRunning(1-end) || len(l.inFlight[end]) == 0 || !l.established[1-end] ||
		l.world.isCut(l.ends[end].rank, l.ends[1-end].rank) {
		return
	}
	data := l.inFlight[end][0]
	l.inFlight[end] = l.inFlight[end][1:]
	l.ends[1-end].deliverInput(replica.Received{Link: l.id, Data: data})
}

// resumeDelivery schedules the messages from one end that were held back.
func (l *peerConn) resumeDelivery(end int) {
	for range l.inFlight[end] {
		l.world.after(l.oneWay()+l.world.latency(), func() { l.deliver(end) })
	}
}

// close closes the connection from one end, and loses the messages in flight. The other end notices
// after a latency, unless the path is cut.
func (l *peerConn) close(by int) {
	if l.closed {
		return
	}
	l.closed = true
	for end, n := range l.ends {
		if end == by || !l.established[end] {
			n.removeConn(l)
			continue
		}
		if l.world.isCut(l.ends[by].rank, n.rank) {
			continue // this end notices only by a timeout
		}
		l.world.after(l.oneWay()+l.world.latency(), func() { l.notifyLinkDown(end) })
	}
}

// reset closes the connection, loses the messages in flight, and notifies both ends immediately.
func (l *peerConn) reset() {
	if l.closed {
		return
	}
	l.closed = true
	l.notifyLinkDown(0)
	l.notifyLinkDown(1)
}

func (l *peerConn) notifyLinkDown(end int) {
	if n := l.ends[end]; l.isEndRunning(end) && l.established[end] {
		n.removeConn(l)
		n.deliverInput(replica.LinkDown{Link: l.id})
	}
}

// setCut cuts or heals the path from one node to another.
func (w *world) setCut(from, to int, cut bool) {
	w.pathChangedAt[[2]int{from, to}] = w.now
	if cut {
		w.cutPaths[[2]int{from, to}] = true
		return
	}
	delete(w.cutPaths, [2]int{from, to})
	for _, l := range append([]*peerConn(nil), w.nodes[from].peerConns...) {
		for end := range l.ends {
			if l.ends[end].rank == from && l.ends[1-end].rank == to {
				l.resumeDelivery(end)
			}
		}
	}
}

func (w *world) healAll() {
	for from := range w.nodes {
		for to := range w.nodes {
			if w.isCut(from, to) {
				w.setCut(from, to, false)
			}
		}
	}
	for path := range w.extraLatency {
		w.pathChangedAt[path] = w.now
	}
	clear(w.extraLatency)
	for path := range w.bandwidth {
		w.pathChangedAt[path] = w.now
	}
	clear(w.bandwidth)
}
