package belief

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"holdfast/internal/daemon"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/node"
)

var nodeNames = []string{"n0", "n1", "n2"}

const firstNativePort, httpPort = 7000, 7621

// process is one run of a node.
type process struct {
	w       *world
	rank    int
	node    *node.Node
	signals chan os.Signal
	exited  chan struct{}

	// Guarded by world.mu.
	dead          bool // it has no network and no disk any more
	stopping      bool
	frozenUntil   time.Time
	samplePending bool
}

// startNode builds a node as the server does, and runs it until it is stopped or crashes.
func (w *world) startNode(rank int) {
	p := &process{w: w, rank: rank, signals: make(chan os.Signal, 1), exited: make(chan struct{})}
	settings := loadSettings(w.settings(rank, w.nativeAddr(rank).port))
	d := must(daemon.New(settings, logging.New(p, "text", nodeNames[rank]), "v0.2.3", p.host()))
	p.node = d.Node()
	w.withLock(func() { w.procs[rank] = p })
	d.Start()
	w.wg.Go(func() {
		defer close(p.exited)
		err := d.WaitForStop(w.ctx, p.signals)
		w.withLock(func() {
			if err != nil && !p.dead {
				w.failLocked("%s exits: %v", nodeNames[rank], err)
			}
		})
		if w.ctx.Err() != nil {
			p.kill()
		}
		_ = d.Stop(nil) // for a dead process, this only ends the goroutines
		p.kill()
	})
}

func (p *process) host() daemon.Host {
	w := p.w
	return daemon.Host{
		Listen: func(addr string) (net.Listener, error) {
			return w.listen(parseEndpoint(nodeNames[p.rank]+addr), p), nil
		},
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return w.dial(ctx, p.rank, p, addr) },
		OpenDataDir: func(string) (dir daemon.DataDir, mark uint64, err error) {
			w.withLock(func() { mark = w.disks[p.rank].mark })
			return dataDir{p, &w.disks[p.rank]}, mark, nil
		},
		AdjustNode: func(cfg *node.Config) {
			if cfg.Clock == nil {
				cfg.Clock = node.SystemClock(0)
			}
			cfg.Clock.Suspended, cfg.Clock.BeforeTimers = nil, p.awaitThaw
			if w.is("mode", "async", "ack") {
				cfg.Observe = p.observe
			}
			if cfg.Cluster != nil && w.on("small-chunks") {
				cfg.Cluster.SnapshotChunkSize = 1
			}
		},
	}
}

// Write adds a line of the node's log to the trace.
func (p *process) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), "msg=")
	p.w.withLock(func() {
		if !p.dead {
			p.w.logLocked("%s logs %s", nodeNames[p.rank], text)
			p.recordLogLineLocked(text)
		}
	})
	return len(line), nil
}

// kill ends the process as SIGKILL does, as far as others can tell.
func (p *process) kill() {
	w := p.w
	w.withLock(func() {
		if p.dead, p.frozenUntil = true, (time.Time{}); w.procs[p.rank] == p {
			w.procs[p.rank] = nil
		}
		for _, l := range w.listeners {
			if l.owner == p {
				l.closeLocked()
			}
		}
		for _, c := range w.conns {
			for _, end := range []*conn{c, c.peer} {
				if end.out.sender == p {
					end.closeLocked()
				}
			}
		}
	})
	p.terminate()
}

// terminate begins a graceful shutdown.
func (p *process) terminate() {
	p.w.withLock(func() { p.stopping = true })
	select {
	case p.signals <- syscall.SIGTERM:
	default:
	}
}

// frozenForLocked returns for how much longer the process is frozen. A nil process never is.
func (p *process) frozenForLocked() time.Duration {
	if p == nil {
		return 0
	}
	return max(time.Until(p.frozenUntil), 0)
}

func (p *process) awaitThaw() {
	for wait := time.Duration(1); p != nil && wait > 0; time.Sleep(wait) {
		p.w.withLock(func() { wait = p.frozenForLocked() })
	}
}

// crash kills a node, and starts it again after down.
func (w *world) crash(p *process, down time.Duration) {
	p.kill()
	w.startAfter(p.rank, down)
}

func (w *world) startAfter(rank int, down time.Duration) {
	w.wg.Go(func() {
		if sleep(w.ctx, w.clampToFaultPhase(down)) {
			w.startNode(rank)
		}
	})
}

func (w *world) nativeAddr(rank int) (at endpoint) {
	w.withLock(func() { at = endpoint{rank, firstNativePort + w.moves[rank]} })
	return at
}

// running returns the processes that are neither dead nor frozen.
func (w *world) running() (list []*process) {
	w.withLock(func() {
		for _, p := range w.procs {
			if p != nil && p.frozenForLocked() == 0 {
				list = append(list, p)
			}
		}
	})
	return list
}

// activeProcess returns a running process that considers itself active, or nil.
func (w *world) activeProcess() *process {
	for _, p := range w.running() {
		if p.node.Active().Here {
			return p
		}
	}
	return nil
}

// isSettled reports whether all nodes run and are in sync with one active node, and no fault of a
// node is in progress.
func (w *world) isSettled() bool {
	running, active := w.running(), w.activeProcess()
	settled := len(running) == w.nodes && active != nil && !active.node.Frozen()
	for _, p := range running {
		settled = settled && p.node.Status().Synced && p.node.Active().Name == nodeNames[active.rank]
		for _, m := range p.node.Members() {
			settled = settled && (p != active || m.Self || m.Alive && m.Synced)
		}
		w.withLock(func() { settled = settled && !p.stopping && (w.incident == nil || w.now() >= w.incident.faultsEnd) })
	}
	return settled
}
