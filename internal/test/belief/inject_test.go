package belief

import (
	"slices"
	"time"

	"holdfast/wire"
)

var faultKinds = []string{
	"close", "duplicate", "cut-clients", "partition", "crash", "power", "restart", "freeze", "move", "slow-disk",
	"switchover", "interrupted-switchover", "backlog", "isolate-standby", "switchover-and-back",
}

// fault is something that happens to a node, or to the clients' connections.
type fault struct {
	kind string
	at   *process
	span time.Duration

	cuts       [][2]int // the paths that a partition cuts, by sender and receiver
	backlog    bool     // of a partition: what is sent to the node is delayed, and the cuts begin later
	noClients  bool     // of a partition: no client reaches the node either
	slowDisks  []int    // by rank
	interrupts bool     // it comes during a switchover
}

// sparesNodes reports whether only the clients' connections have the fault.
func (f fault) sparesNodes() bool {
	return f.kind == "close" || f.kind == "duplicate" || f.kind == "cut-clients" || f.kind == "partition" && f.brokenLinks() == nil
}

// isPlanned reports whether f is a switchover. An interruption is a fault of its own.
func (f fault) isPlanned() bool {
	return f.kind == "switchover" || f.kind == "interrupted-switchover" || f.kind == "switchover-and-back"
}

// brokenLinks returns the pairs of nodes between which f cuts at least one direction.
func (f fault) brokenLinks() (links [][2]int) {
	for _, path := range f.cuts {
		if max(path[0], path[1]) < maxNodes {
			links = append(links, [2]int{min(path[0], path[1]), max(path[0], path[1])})
		}
	}
	return links
}

// victims returns the ranks of the nodes that f stops or slows down.
func (f fault) victims(nodes int) []int {
	switch f.kind {
	case "partition":
		return nil
	case "slow-disk":
		return f.slowDisks
	case "power":
		return []int{0, 1, 2}[:nodes]
	}
	return []int{f.at.rank}
}

// injectFaults runs the fault phase. It often leaves a calm period after the cluster has recovered, in
// which every promise holds again.
func (w *world) injectFaults(d *lockedRand) {
	for w.now() < faultsEndAt {
		w.injectRandomFault(d)
		if d.chance(30) {
			w.awaitCalm(faultsEndAt)
		}
		time.Sleep(w.clampToFaultPhase(d.durationUpTo(pick(d, sec, 8*sec))))
	}
}

func (w *world) injectRandomFault(d *lockedRand) {
	kinds, running := w.enabled(faultKinds...), w.running()
	if len(kinds) == 0 || len(running) == 0 {
		return
	}
	f := fault{kind: pick(d, kinds...), at: pick(d, running...), span: w.clampToFaultPhase(d.durationUpTo(pick(d, sec, 3*sec, 9*sec)))}
	if active := w.activeProcess(); active != nil && (d.chance(40) || f.isPlanned()) {
		f.at = active
	}
	switch d := d.fork(); f.kind {
	case "move":
		if f.at = running[0]; f.at.rank != movingRank {
			return
		}
	case "cut-clients":
		f.cuts = randomCuts(d, f.at.rank, firstProgramHost)
	case "partition":
		f.cuts = randomCuts(d, f.at.rank, 0)
	case "isolate-standby":
		f.at = pick(d, running...)
		if f.at.node.Active().Here {
			return
		}
		f.kind = "partition"
		f.noClients = true
		f.span = w.clampToFaultPhase(d.durationUpTo(9 * sec))
		for peer := range maxNodes {
			if peer != f.at.rank {
				f.cuts = append(f.cuts, [2]int{f.at.rank, peer}, [2]int{peer, f.at.rank})
			}
		}
	case "backlog":
		f.kind, f.backlog, f.span = "partition", true, w.clampToFaultPhase(d.durationUpTo(16*sec))
		for peer := range maxNodes {
			if peer != f.at.rank {
				f.cuts = append(f.cuts, [2]int{f.at.rank, peer})
			}
		}
	case "slow-disk":
		for rank := range w.nodes {
			if rank == f.at.rank || d.chance(50) {
				f.slowDisks = append(f.slowDisks, rank)
			}
		}
	}
	if d := d.fork(); f.sparesNodes() {
		w.inject(f, d)
	} else if w.on("overlapping-faults") || w.isCalm() {
		if f.kind == "switchover-and-back" {
			w.delayRequests(f.at.rank)
		}
		w.announceFault(d)
		f.span = w.clampToFaultPhase(f.span)
		w.inject(f, d)
	}
}

func (w *world) inject(f fault, d *lockedRand) {
	p, stopping := f.at, false
	if w.withLock(func() { stopping = p.stopping }); stopping {
		return // its restart is already scheduled
	}
	w.log("fault: %s, n%d, %v %v", f.kind, p.rank, f.span, f.cuts)
	if !f.sparesNodes() {
		w.recordFault(f)
	}
	switch until := time.Now().Add(f.span); f.kind {
	case "close":
		w.closeOneSide(d, until)
	case "duplicate":
		w.resendRequests(d, p.rank)
	case "cut-clients", "partition":
		if f.backlog {
			w.buildBacklog(f)
		}
		w.withLock(func() {
			for _, path := range f.cuts {
				w.cutUntil[path] = until
			}
			if f.noClients {
				w.isolatedUntil[p.rank] = until
			}
		})
	case "move":
		w.withLock(func() { w.moves[p.rank]++ })
		w.crash(p, f.span)
	case "crash":
		if w.on("lost-writes") {
			w.loseWrites(p, d)
		}
		w.crash(p, f.span)
	case "power":
		// Nodes with a journal wait for each other, so they may start further apart than the start grace.
		stagger := sec
		if !w.is("JOURNAL", "off") {
			stagger = pick(d, sec, 10*sec)
		}
		for _, p := range w.running() {
			if w.withLock(func() { stopping = p.stopping }); !stopping {
				w.crash(p, f.span+d.durationUpTo(stagger))
			}
		}
	case "restart":
		p.terminate()
		w.wg.Go(func() {
			<-p.exited
			w.startAfter(p.rank, f.span/4)
		})
	case "freeze":
		w.withLock(func() { p.frozenUntil = until })
	case "slow-disk":
		w.withLock(func() {
			for _, rank := range f.slowDisks {
				w.disks[rank].slowUntil = until
			}
		})
	case "switchover":
		p.node.Switchover("")
	case "switchover-and-back":
		w.switchOverAndBack(f)
	case "interrupted-switchover":
		w.interruptSwitchover(f, d)
	}
}

// buildBacklog slows down the paths opposite to f's cuts for all of its span, and waits for a quarter of it.
func (w *world) buildBacklog(f fault) {
	w.withLock(func() {
		w.logLocked("fault: a backlog towards n%d", f.at.rank)
		for _, path := range f.cuts {
			w.backlogs[[2]int{path[1], path[0]}] = span{w.now(), w.now() + f.span}
		}
	})
	time.Sleep(f.span / 4)
}

// interruptSwitchover begins a switchover, and crashes or freezes a node within its few round trips.
func (w *world) interruptSwitchover(f fault, d *lockedRand) {
	running := w.running()
	successor := pick(d, running...)
	f.at.node.Switchover(nodeNames[successor.rank])
	time.Sleep(d.durationUpTo(pick(d, 8*ms, 30*ms)))
	f.kind, f.at = pick(d, "crash", "crash", "freeze"), pick(d, successor, successor, pick(d, running...))
	f.span, f.interrupts = w.clampToFaultPhase(f.span), true
	w.inject(f, d)
}

// Another node is active briefly while the requests are delayed. The first switchover comes before a
// waiting client would leave the silent node, so its connection survives.
const (
	switchOverTime = 920 * ms
	switchBackTime = 1100 * ms
)

// delayRequests stalls what the programs send to a node until it is active again, and loses the next
// grant on each of those connections.
func (w *world) delayRequests(rank int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		if isProgramHost(c.out.from) && c.out.to == rank {
			c.out.heldUntil = time.Now().Add(w.clampToFaultPhase(switchBackTime + 70*ms))
			c.losesGrant = true
		}
	}
}

func (w *world) switchOverAndBack(f fault) {
	time.Sleep(w.clampToFaultPhase(switchOverTime))
	w.switchOver("")
	time.Sleep(w.clampToFaultPhase(switchBackTime - switchOverTime))
	w.switchOver(nodeNames[f.at.rank])
}

func (w *world) switchOver(to string) {
	if active := w.activeProcess(); active != nil {
		w.recordFault(fault{kind: "switchover", at: active})
		active.node.Switchover(to)
	}
}

// randomCuts returns paths between node at and the hosts from firstHost on. If those include its peers,
// it may isolate the node from all of them.
func randomCuts(d *lockedRand, at, firstHost int) (cuts [][2]int) {
	isolate := d.chance(33)
	for other := firstHost; other < balancerHost; other++ {
		for _, path := range [][2]int{{at, other}, {other, at}} {
			if other != at && (isolate && other < maxNodes || d.chance(33)) {
				cuts = append(cuts, path)
			}
		}
	}
	return cuts
}

// lostWritesTime is the longest time for which loseWrites lets a node go on.
const lostWritesTime = 60 * ms

// loseWrites discards what p sends to its peers for a moment, as when its machine fails with data in
// the socket buffers. The caller must then kill p.
func (w *world) loseWrites(p *process, d *lockedRand) {
	var lanes []*lane
	w.withLock(func() {
		for _, c := range w.conns {
			for _, l := range []*lane{&c.out, &c.peer.out} {
				if l.sender == p && l.to < maxNodes {
					l.stalledUntil, lanes = time.Now().Add(lostWritesTime), append(lanes, l)
				}
			}
		}
	})
	time.Sleep(w.clampToFaultPhase(d.durationUpTo(lostWritesTime - ms)))
	w.withLock(func() {
		for _, l := range lanes {
			l.discards = true
		}
	})
}

// closeOneSide closes half of the programs' connections at one end. The other end does not notice
// before until.
func (w *world) closeOneSide(d *lockedRand, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		if end := pick(d, c, c.peer); isProgramHost(c.out.from) && d.chance(50) {
			end.out.stalledUntil = until
			end.closeLocked()
		}
	}
}

// resendRequests sends some recent requests again on a new connection, and then closes it.
func (w *world) resendRequests(d *lockedRand, to int) {
	frames := wire.AppendRequest(nil, &wire.Request{
		Op: wire.OpHello, ID: wire.HelloID, Version: wire.Version, Auth: []byte(authTokens[w.setup["auth"]]),
	})
	w.withLock(func() {
		for _, frame := range w.sentFrames[max(0, len(w.sentFrames)-30):] {
			if d.chance(30) {
				frames = slices.Concat(frames, frame)
			}
		}
	})
	c, err := w.dial(w.ctx, w.newHost(), nil, w.nativeAddr(to).String())
	if err != nil {
		return
	}
	c.Write(frames)
	time.AfterFunc(w.clampToFaultPhase(d.durationUpTo(sec)), func() { c.Close() })
}
