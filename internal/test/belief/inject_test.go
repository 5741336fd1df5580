package belief

import (
	"slices"
	"time"

	"holdfast/wire"
)

var faultKinds = []string{
	"close", "duplicate", "cut-clients", "partition", "crash", "power", "restart", "freeze", "move", "slow-disk",
	"switchover", "interrupted-switchover",
}

// fault is something that happens to a node, or to the clients' connections.
type fault struct {
	kind string
	at   *process
	span time.Duration

	settled    bool // the cluster was, before the fault or the switchover that it interrupts
	interrupts bool // it comes during a switchover
}

func (f fault) sparesNodes() bool {
	return f.kind == "close" || f.kind == "duplicate" || f.kind == "cut-clients"
}

func (w *world) injectRandomFault(d *lockedRand) {
	kinds, running := w.enabled(faultKinds...), w.running()
	if len(kinds) == 0 || len(running) == 0 {
		return
	}
	f := fault{pick(d, kinds...), pick(d, running...), w.clampToFaultPhase(d.durationUpTo(pick(d, sec, 3*sec, 9*sec))), w.isSettled(), false}
	if !f.settled && !w.on("overlapping-faults") && !f.sparesNodes() {
		return
	}
	if active := w.activeProcess(); active != nil && (d.chance(40) || f.kind == "switchover" || f.kind == "interrupted-switchover") {
		f.at = active
	}
	if f.kind == "move" {
		if f.at = running[0]; f.at.rank != movingRank {
			return
		}
	}
	w.inject(f, d.fork())
}

func (w *world) inject(f fault, d *lockedRand) {
	p, stopping := f.at, false
	if w.withLock(func() { stopping = p.stopping }); stopping {
		return // its restart is already scheduled
	}
	w.log("fault: %s, n%d, %v", f.kind, p.rank, f.span)
	w.limitPromises(f)
	switch until := time.Now().Add(f.span); f.kind {
	case "close":
		w.closeOneSide(d, until)
	case "duplicate":
		w.resendRequests(d, p.rank)
	case "cut-clients":
		w.partition(d, p.rank, firstProgramHost, until)
	case "partition":
		w.partition(d, p.rank, 0, until)
	case "move":
		w.withLock(func() { w.moves[p.rank]++ })
		w.crash(p, f.span)
	case "crash":
		w.crash(p, f.span)
	case "power":
		for _, p := range w.running() {
			if w.withLock(func() { stopping = p.stopping }); !stopping {
				w.crash(p, f.span+d.durationUpTo(sec))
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
			for rank := range w.disks {
				if rank == p.rank || d.chance(50) {
					w.disks[rank].slowUntil = until
				}
			}
		})
	case "switchover":
		p.node.Handoff("")
	case "interrupted-switchover":
		w.interruptSwitchover(f, d)
	}
}

// interruptSwitchover begins a switchover, and crashes or freezes a node within its few round trips.
func (w *world) interruptSwitchover(f fault, d *lockedRand) {
	running := w.running()
	successor := pick(d, running...)
	f.at.node.Handoff(nodeNames[successor.rank])
	time.Sleep(d.durationUpTo(pick(d, 8*ms, 30*ms)))
	f.kind, f.at = pick(d, "crash", "crash", "freeze"), pick(d, successor, successor, pick(d, running...))
	f.span, f.interrupts = w.clampToFaultPhase(f.span), true
	w.inject(f, d)
}

// partition cuts random paths between node at and the hosts from firstHost on. If those include its
// peers, it may isolate the node from all of them.
func (w *world) partition(d *lockedRand, at, firstHost int, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isolate := d.chance(33)
	for other := firstHost; other < balancerHost; other++ {
		for _, path := range [][2]int{{at, other}, {other, at}} {
			if other != at && (isolate && other < maxNodes || d.chance(33)) {
				w.cutUntil[path] = until
			}
		}
	}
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
