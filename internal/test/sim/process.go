package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// process is one node's simulated process, across restarts. It runs a real node on the world's
// network and clock.
type process struct {
	world *world
	rank  int

	up            bool
	paused        bool
	bootID        uint64
	bootAt        time.Duration
	skew          time.Duration // error of its wall clock at bootAt
	peerList      []*process    // as of its start
	node          *node.Node
	journal       *simJournal      // nil if it has no journal
	machine       *replica.Machine // the node's engine, for inspection
	table         *locks.Table     // the node's table, for inspection
	peerConns     []*peerConn
	hadLink       [replica.MaxNodes]bool // since its start; only then does a refused connection prove a death
	dialing       [replica.MaxNodes]bool // a dial to that distant node is in flight
	pullScheduled map[replica.LinkID]bool
	tokenMark     locks.Token // survives restarts
	journalFile   journalFile // survives restarts
	release       release
	clockAtBoot   locks.Time // the node's monotonic time at bootAt

	suspended    bool          // the current pause also stops the monotonic clock
	suspendedFor time.Duration // total time that the monotonic clock has missed

	// Input that waits in the socket buffers while the process is paused.
	queuedInputs   []replica.Input
	queuedRequests []func()

	// For the checker.
	pausedAt        time.Duration
	resumedAt       time.Duration
	pausedSinceMark bool                   // it has stored no high-water mark since its last pause
	linkedAtPause   [replica.MaxNodes]bool // the peers that were alive when it was paused
	epochStartedAt  time.Duration
	inSync          bool          // active, or in sync with an active node
	syncChangedAt   time.Duration // when inSync last changed
	lostActiveAt    time.Duration // when it last was in sync: the moment that it lost the active node
	checkedPosition replica.Position
	checkedSum      uint64
	epoch           replica.Epoch
	promotedEpoch   replica.Epoch // the last epoch that it started by a promotion
	frozenAt        time.Duration // 0 if it is not frozen
	freezeLimit     time.Duration // how long that freeze may last
}

// timerInterval is how often a process runs its due work. It must be at most half a heartbeat.
const timerInterval = 50 * time.Millisecond

// worldStartTime is the wall time at which the simulation starts.
var worldStartTime = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func (p *process) start() {
	p.bootID++
	*p = process{world: p.world, rank: p.rank, up: true, bootID: p.bootID, bootAt: p.world.now, skew: p.world.clockSkews[p.rank], tokenMark: p.tokenMark, journalFile: p.journalFile, release: p.release, pullScheduled: map[replica.LinkID]bool{}}
	cluster := &node.Cluster{Machine: p.world.cfg, SnapshotChunkSize: p.world.chunkSize}
	table := locks.DefaultConfig()
	table.MaxStep = p.world.chunkSize
	cfg := node.Config{
		Name: p.world.cfg.Names[p.rank], Version: "v0.1.0", Native: p.world.cfg.Names[p.rank] + ":7620",
		Table: table, Cluster: cluster, Random: p.world.rand.Uint64, Log: slog.New(traceHandler{p}),
	}
	boot := p.bootID
	p.world.mode.configure(p, &cfg)
	p.configureRelease(&cfg)
	for _, name := range cluster.Machine.Names {
		p.peerList = append(p.peerList, p.world.nodes[slices.Index(p.world.cfg.Names, name)])
	}
	cluster.Machine.Rank = p.rankOf(p)
	cfg.Clock = &node.Clock{Zero: worldStartTime.Add(p.world.now + p.skew - time.Duration(p.clockAtBoot)), Now: p.now, Stepped: func() time.Duration { return p.suspendedFor }}
	if p.world.keepsTokenMark {
		cfg.TokenMark = p.tokenMark
	}
	var err error
	if p.node, err = node.New(cfg); err != nil {
		panic(err)
	}
	p.node.Inspect(func(m *replica.Machine, t *locks.Table) { p.machine, p.table = m, t })
	p.node.Connect(p)
	p.storeTokenMark()
	p.runTimer(boot)
	if j, ok := cfg.Journal.(*simJournal); ok {
		p.journal = j
		j.run(boot)
	}
	for _, other := range p.peerList {
		if other != p {
			p.dialLoop(boot, other)
		}
	}
}

// rankOf returns the position of other in p's peer list.
func (p *process) rankOf(other *process) replica.Rank {
	return replica.Rank(slices.Index(p.peerList, other))
}

// clusterMode is what differs between priority mode (checker) and Raft mode (raftCluster).
type clusterMode interface {
	configure(p *process, cfg *node.Config) // called before each start of p
	afterStep(p *process)                   // called after everything that p does
}

func (c *checker) configure(p *process, cfg *node.Config) {
	boot := p.bootID
	cfg.Observe = func(first replica.Position, events []locks.Event) {
		if p.bootID == boot {
			c.observeEvents(p, first, events)
		}
	}
	if p.world.usesJournal {
		p.clockAtBoot = p.journalFile.resumeTime(p.world.now)
		cfg.Journal, cfg.JournalFirst = &simJournal{proc: p, isLastNode: p.journalFile.wasLastNode}, true
		cfg.Cluster.Machine.WasLast = p.journalFile.wasLastNode
		cfg.Cluster.Machine.AwaitedStandby = p.journalFile.awaitedStandby
	}
}

// now returns the time on the node's monotonic clock.
func (p *process) now() locks.Time {
	return p.clockAtBoot + locks.Time(p.world.now-p.bootAt-p.suspendedFor)
}

func (p *process) isRunning(boot uint64) bool { return p.up && p.bootID == boot }

// canLinkTo reports whether the clocks and releases of two processes let them link.
func (p *process) canLinkTo(o *process) bool {
	return (p.skew-o.skew).Abs() < maxClockSkew && !p.mayRefuseForVersion(o)
}

// isInSyncWith reports whether p is in sync with the active process a.
func (p *process) isInSyncWith(a *process) bool {
	return p.inSync && p.machine.Position().Epoch == a.epoch
}

// isStableFor reports whether the process has run for at least d without a restart or pause.
func (p *process) isStableFor(d time.Duration) bool {
	return p.up && !p.paused && p.world.now-p.bootAt >= d && p.world.now-p.resumedAt >= d
}

func (p *process) storeTokenMark() {
	p.tokenMark, p.pausedSinceMark = max(p.tokenMark, p.node.MarkAhead(time.Second)), false
	if p.world.keepsTokenMark {
		p.node.MarkStored(p.tokenMark)
	}
}

// runTimer runs the node's due work and schedules itself again.
func (p *process) runTimer(boot uint64) {
	if !p.isRunning(boot) {
		return
	}
	next := timerInterval
	if !p.paused {
		if p.node.RunDue() == 0 { // a merge is in progress, one chunk per call
			next = time.Duration(5*p.world.chunkSize) * time.Millisecond
		}
		p.storeTokenMark()
		p.finishStep()
	}
	p.world.after(next, func() { p.runTimer(boot) })
}

// finishStep runs the checks after the process has done something, and ends the process if its node
// has failed or exited.
func (p *process) finishStep() {
	if p.up {
		p.world.mode.afterStep(p)
		p.world.checker.checkHolders(p)
	}
	select {
	case err := <-p.node.Failed():
		p.logf("fails: %v", err)
		p.crash()
	default:
	}
	if p.up && p.node.Exited() {
		p.logf("exits")
		p.crash()
	}
}

// deliverInput passes an input to the node, or queues it while the process is paused.
func (p *process) deliverInput(in replica.Input) {
	if !p.up {
		return
	}
	if p.paused {
		p.queuedInputs = append(p.queuedInputs, in)
		return
	}
	p.node.Step(in)
	p.finishStep()
}

// runRequest runs a client's action on the node, or queues it while the process is paused.
func (p *process) runRequest(do func()) {
	if !p.up {
		return
	}
	if p.paused {
		p.queuedRequests = append(p.queuedRequests, do)
		return
	}
	do()
	p.finishStep()
}

// Push implements node.Links on the virtual network. It runs under the node's mutex.
func (p *process) Push(a replica.Action) bool {
	switch a := a.(type) {
	case replica.Send:
		if l, end := p.connByID(a.Link); l != nil {
			if c, ok := a.Msg.(*replica.Chunk); ok && p.world.checker.verbose {
				p.logf("sends n%d a chunk of %s, %d bytes, first %v, last %v", l.ends[1-end].rank, c.Position, len(c.Events), c.First, c.Last)
			}
			if p.world.onSend != nil {
				p.world.onSend(p, a.Msg)
			}
			p.send(l, end, a)
		}
	case replica.Wake:
		p.schedulePull(a.Link, 0)
	case replica.CloseLink:
		if l, end := p.connByID(a.Link); l != nil {
			boot := p.bootID
			p.removeConn(l) // close later, so that the last message still arrives
			p.world.after(max(l.lastArrival[end]-p.world.now, 0)+p.world.latency(), func() {
				if p.isRunning(boot) {
					l.close(end)
				}
			})
		}
	case replica.Redial:
		if other := p.peerList[a.Peer]; p.connTo(other) == nil {
			p.world.dial(p, other)
		}
	default:
		return false
	}
	return true
}

// send puts a message on a connection. After a bulk message, the link pulls the next one.
func (p *process) send(l *peerConn, end int, a replica.Send) {
	data := replica.AppendMessage(nil, a.Msg)
	var busy time.Duration
	if a.Lane == replica.Bulk {
		busy = l.transmitTime(end, len(data))
	}
	if l.hasQueue() {
		l.sendThroughQueue(end, data, a.Lane)
	} else {
		l.send(end, data, busy)
	}
	if a.Lane != replica.Bulk {
		return
	}
	if !l.closed && l.isEndRunning(1-end) {
		p.world.checker.checkReplicatesTo(p, l.ends[1-end])
	}
	p.schedulePull(a.Link, busy)
}

// pullBytes is small, so that a stream is split into many messages.
const pullBytes = 600

func (p *process) schedulePull(id replica.LinkID, busy time.Duration) {
	boot := p.bootID
	if p.pullScheduled[id] {
		return
	}
	p.pullScheduled[id] = true
	p.world.after(busy+200*time.Microsecond, func() {
		if !p.isRunning(boot) {
			return
		}
		p.pullScheduled[id] = false
		if l, end := p.connByID(id); l != nil && l.unqueuedTime(end) > 0 {
			p.schedulePull(id, l.unqueuedTime(end))
			return
		}
		p.deliverInput(replica.Pull{Link: id, Max: pullBytes})
	})
}

// dialLoop dials a peer whenever there is no connection to it.
func (p *process) dialLoop(boot uint64, other *process) {
	if !p.isRunning(boot) {
		return
	}
	if !p.paused && p.connTo(other) == nil {
		p.world.dial(p, other)
	}
	p.world.after(50*time.Millisecond+time.Duration(p.world.rand.Int64N(int64(250*time.Millisecond))), func() { p.dialLoop(boot, other) })
}

func (p *process) connTo(other *process) *peerConn {
	for _, l := range p.peerConns {
		if l.ends[0] == other || l.ends[1] == other {
			return l
		}
	}
	return nil
}

func (p *process) removeConn(l *peerConn) {
	p.peerConns = slices.DeleteFunc(p.peerConns, func(x *peerConn) bool { return x == l })
}

func (p *process) connByID(id replica.LinkID) (*peerConn, int) {
	for _, l := range p.peerConns {
		if l.id == id {
			if l.ends[0] == p {
				return l, 0
			}
			return l, 1
		}
	}
	return nil, 0
}

// crash kills the process. Its peers see their connections reset.
func (p *process) crash() {
	p.up = false
	p.world.checker.recordCrash(p)
	for _, l := range slices.Clone(p.peerConns) {
		_, end := p.connByID(l.id)
		l.close(end)
	}
}

func (p *process) pause() {
	p.paused, p.pausedAt = true, p.world.now
	p.pausedSinceMark = true
	p.linkedAtPause = [replica.MaxNodes]bool{}
	for _, peer := range p.machine.Status().Peers {
		p.linkedAtPause[peer.Rank] = peer.Alive
	}
}

func (p *process) resume() {
	if p.suspended {
		p.suspendedFor += p.world.now - p.pausedAt
	}
	p.paused, p.suspended, p.resumedAt = false, false, p.world.now
	inbox, requests := p.queuedInputs, p.queuedRequests
	p.queuedInputs, p.queuedRequests = nil, nil
	for _, do := range requests { // they waited in the socket buffers
		p.runRequest(do)
	}
	for _, in := range inbox {
		p.deliverInput(in)
	}
}

// beginShutdown starts a graceful shutdown.
func (p *process) beginShutdown() {
	if p.up && !p.paused {
		p.node.BeginLeave()
		p.finishStep()
	}
}

func (p *process) logf(format string, args ...any) {
	p.world.log("n%d %s", p.rank, fmt.Sprintf(format, args...))
}

// traceHandler is a slog.Handler that adds the node's log to the trace.
type traceHandler struct{ proc *process }

func (h traceHandler) Enabled(context.Context, slog.Level) bool { return h.proc.world.checker.verbose }
func (h traceHandler) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h traceHandler) WithGroup(string) slog.Handler            { return h }

func (h traceHandler) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "event" {
			text += " " + a.String()
		}
		return true
	})
	h.proc.logf("%s", text)
	return nil
}
