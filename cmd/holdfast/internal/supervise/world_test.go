package supervise

import (
	"errors"
	"fmt"
	"time"
)

// This file models what surrounds a Job: a command with one worker, the guardian and two locks.

const (
	sigUSR1 Signal = 10
	sigABRT Signal = 6

	lease = 30 * time.Second
	never = time.Duration(1 << 62)
)

const (
	command = iota
	worker
)

var (
	epoch   = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	errLost = errors.New("lost")
)

func sinceEpoch(t time.Time) time.Duration {
	if t.IsZero() {
		return never
	}
	return t.Sub(epoch)
}

// world is comparable, and a copy is independent.
type world struct {
	job Job
	now time.Duration

	until [2]time.Duration
	held  [2]bool

	alive      [2]bool
	received   [2]uint16 // the signals that each process has got, as a bit set
	served     [2]uint16 // those since the last request to stop
	unkillable bool      // the worker
	hasHandler bool      // the command, for SIGUSR1
	status     Exited

	// The guardian.
	term, kill, termSentAt time.Duration
	killSent               bool
	ending, detached       bool

	// The events that run has yet to handle. The guardian's keep their order.
	fromGuardian  [4]Event
	goneReported  bool
	pendingLosses int
	pendingExtend bool

	// What has happened, for the checks.
	contended, stopRequested, lossHandled bool
	byItself                              bool // the command has exited in a way that may leave its worker
	yielded                               bool // the command got SIGTERM for the waiters
	exitedAt                              time.Duration
	crashedAt                             time.Duration // when a signal that asks nothing killed the command
	maxHoldPassed, leaseSignalled         bool
	signalledBefore                       time.Duration // the end of the lease, if the guardian sent a signal just before it
	exited                                bool

	violation string
}

func newWorld(o *Options) world {
	w := world{
		job: *NewJob(o, epoch), until: [2]time.Duration{lease, lease + 1300*time.Millisecond}, held: [2]bool{true, true},
		alive: [2]bool{true, true}, hasHandler: true, termSentAt: never, crashedAt: never,
	}
	w.setDeadline(o.Schedule.Deadline(epoch.Add(lease)))
	return w
}

func (w *world) require(ok bool, format string, args ...any) {
	if !ok && w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) gone() bool { return !w.alive[command] && (!w.alive[worker] || w.detached) }

func (w *world) report(e Event) {
	for i := range w.fromGuardian {
		if w.fromGuardian[i] == nil {
			w.fromGuardian[i] = e
			return
		}
	}
}

// request notes a reason to stop the job, for which each process may get each signal once.
func (w *world) request() { w.served = [2]uint16{} }

func (w *world) send(process int, sig Signal) {
	if !w.alive[process] {
		return
	}
	w.require(!sig.AsksToStop() || w.served[process]&(1<<sig) == 0, "process %d gets signal %d twice for one request", process, sig)
	w.received[process] |= 1 << sig
	w.served[process] |= 1 << sig
	switch {
	case sig != SIGKILL && w.job.options.HasSignals:
	case process == worker:
		w.alive[worker] = w.unkillable
	case w.job.options.HasSignals:
		w.endCommand(Exited{Signal: SIGKILL})
	default:
		w.endCommand(Exited{Code: 1})
	}
}

func (w *world) sendToAll(sig Signal) {
	if !w.gone() {
		w.ending = true
		w.send(command, sig)
		w.send(worker, sig)
	}
}

func (w *world) endCommand(status Exited) {
	o := w.job.options
	w.alive[command], w.status = false, status
	w.exitedAt = w.now
	w.report(status)
	fromRun := w.received[command]&(1<<status.Signal) != 0
	stopped := status.Interrupted || status.Signal.AsksToStop()
	if !fromRun && (stopped || status.Signal != 0) {
		w.request()
	}
	w.byItself = !stopped && o.ReleaseOnExit && status.Signal == 0
	if status.Signal != 0 && !stopped {
		w.crashedAt = w.now
	}
}

func (w *world) setDeadline(d Deadline) { w.term, w.kill = sinceEpoch(d.Term), sinceEpoch(d.Kill) }

// killTime returns when the guardian sends SIGKILL if it hears nothing more from run.
func (w *world) killTime() time.Duration {
	o, term := w.job.options, min(w.termSentAt, w.term)
	if w.termSentAt != never {
		term = w.termSentAt
	}
	return min(min(term+o.KillAfter, never), w.kill)
}

func (w *world) nextSignal() (Signal, time.Duration) {
	switch {
	case w.killSent || w.gone():
		return 0, never
	case w.termSentAt == never && w.term != never:
		return SIGTERM, min(w.term, w.kill)
	}
	return SIGKILL, w.killTime()
}

// runGuardian sends the signals that are due, as child's watchdog does.
func (w *world) runGuardian() {
	for sig, at := w.nextSignal(); at <= w.now; sig, at = w.nextSignal() {
		w.checkReasonForSignal()
		if w.killSent = sig == SIGKILL; !w.killSent {
			w.termSentAt = w.now
		}
		w.report(Overdue{sig})
		w.sendToAll(sig)
	}
	if w.gone() && !w.goneReported {
		w.goneReported = true
		w.report(Gone{})
	}
}

// step passes an event to the job, and carries out its actions.
func (w *world) step(e Event) {
	leases := Leases{{"a", epoch.Add(w.until[0]), w.held[0]}, {"b", epoch.Add(w.until[1]), w.held[1]}}
	var result Event
	for _, action := range w.job.Step(epoch.Add(w.now), leases, e) {
		switch a := action.(type) {
		case SignalCommand:
			w.require(a.Signal != sigUSR1 || e == Signalled{Signal: sigUSR1} || w.hasHandler, "SIGUSR1 kills a command without a handler")
			w.require(e != Signalled{Signal: SIGINT, FromTerminal: true}, "a signal from the terminal is forwarded")
			w.send(command, a.Signal)
		case SignalAll:
			w.sendToAll(a.Signal)
		case SetDeadline:
			w.setDeadline(a.Deadline)
		case CheckHandler:
			result = HandlerChecked{w.hasHandler}
		case Detach:
			w.require(!w.stopRequested, "a stopped job is detached")
			w.detached = !w.ending
		case Release:
			w.checkRelease()
			result = Released{}
			if w.held != [2]bool{true, true} {
				result = Released{errLost}
			}
		case Exit:
			w.checkExit(a)
			w.exited = true
		}
		w.runGuardian()
	}
	if result != nil {
		w.step(result)
	}
}

func (w *world) lose(i int) {
	if w.held[i] {
		w.held[i] = false
		w.pendingLosses++
	}
}

func (w *world) isIdle() bool {
	return w.fromGuardian[0] == nil && w.pendingLosses == 0 && !w.pendingExtend && sinceEpoch(w.job.NextTick()) > w.now
}

// nextInstant returns when something happens by itself.
func (w *world) nextInstant() time.Duration {
	_, next := w.nextSignal()
	for i, until := range w.until {
		if w.held[i] {
			next = min(next, until)
		}
	}
	return min(next, sinceEpoch(w.job.NextTick()))
}

// advance lets time pass until nextInstant. The command installs its handler meanwhile.
func (w *world) advance() {
	w.hasHandler = w.hasHandler || w.job.contendedKey == "" || w.now > 0
	w.now = w.nextInstant()
	w.runGuardian()
	for i, until := range w.until {
		if until <= w.now {
			w.lose(i)
		}
	}
}

// move is something that can happen next. It reports whether it was possible.
type move struct {
	name string
	try  func(*world) bool
}

// deliveries pass a pending event to run. Its select takes them in any order.
var deliveries = []move{
	{"guardian's event", func(w *world) bool {
		e := w.fromGuardian[0]
		if e == nil {
			return false
		}
		w.fromGuardian = [4]Event(append(w.fromGuardian[1:], nil))
		w.step(e)
		w.checkAfter(e)
		return true
	}},
	{"Lost", func(w *world) bool {
		if w.pendingLosses == 0 {
			return false
		}
		w.pendingLosses--
		if !w.lossHandled {
			w.request()
		}
		w.lossHandled = true
		w.step(Lost{errLost})
		return true
	}},
	{"Extended", func(w *world) bool {
		if !w.pendingExtend {
			return false
		}
		w.pendingExtend = false
		w.step(Extended{})
		return true
	}},
	{"Tick", func(w *world) bool {
		if sinceEpoch(w.job.NextTick()) > w.now {
			return false
		}
		switch w.job.nextTimer() {
		case maxHoldTimer:
			w.maxHoldPassed = true
			w.request()
		case handlerTimer:
			if w.job.options.OnContended == SIGTERM {
				w.yielded = w.alive[command]
				w.request()
			}
		}
		w.step(Tick{})
		return true
	}},
}

func signalMove(name string, e Signalled) move {
	return move{name, func(w *world) bool {
		if !w.job.options.HasSignals && !e.FromTerminal {
			return false
		}
		if e.Signal.AsksToStop() {
			w.request()
			w.stopRequested = true
		}
		w.step(e)
		return true
	}}
}

func exitMove(name string, status Exited, possible func(*world) bool) move {
	return move{name, func(w *world) bool {
		if !w.alive[command] || !possible(w) {
			return false
		}
		w.endCommand(status)
		return true
	}}
}

func hasSignals(w *world) bool { return w.job.options.HasSignals }

func hasReceived(sig Signal) func(*world) bool {
	return func(w *world) bool { return w.received[command]&(1<<sig) != 0 }
}

// events are what the outside can do at any moment.
var events = []move{
	signalMove("SIGTERM", Signalled{Signal: SIGTERM}),
	signalMove("SIGHUP", Signalled{Signal: SIGHUP}),
	signalMove("SIGUSR1", Signalled{Signal: sigUSR1}),
	signalMove("Ctrl-C", Signalled{Signal: SIGINT, FromTerminal: true}),
	exitMove("exit 3", Exited{Code: 3}, func(*world) bool { return true }),
	exitMove("exit by Ctrl-C", Exited{Code: 2, Interrupted: true}, func(w *world) bool { return !hasSignals(w) }),
	exitMove("death by SIGABRT", Exited{Signal: sigABRT}, hasSignals),
	exitMove("death by SIGTERM", Exited{Signal: SIGTERM}, hasSignals),
	exitMove("death by SIGHUP", Exited{Signal: SIGHUP}, hasReceived(SIGHUP)),
	exitMove("death by SIGUSR1", Exited{Signal: sigUSR1}, hasReceived(sigUSR1)),
	{"the worker exits", func(w *world) bool {
		possible := w.alive[worker] && !w.gone()
		w.alive[worker] = false
		return possible
	}},
	{"the worker hangs in the kernel", func(w *world) bool {
		w.unkillable = true
		return w.now == 0 && w.alive[worker]
	}},
	{"contention", func(w *world) bool {
		if w.contended || w.job.options.OnContended == 0 {
			return false
		}
		w.contended, w.hasHandler = true, w.now > 0
		w.step(Contended{"a"})
		return true
	}},
	{"extension", func(w *world) bool {
		for i := range w.until {
			if w.held[i] {
				w.until[i], w.pendingExtend = max(w.until[i], w.now+lease), true
			}
		}
		return w.pendingExtend
	}},
	{"a is revoked", func(w *world) bool {
		possible := w.held[0]
		w.lose(0)
		return possible
	}},
	{"both are revoked", func(w *world) bool {
		possible := w.held[1]
		w.lose(0)
		w.lose(1)
		return possible
	}},
}
