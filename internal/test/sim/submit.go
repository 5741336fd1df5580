package sim

import "holdfast/internal/locks"

// replySink keeps the latest reply to one request.
type replySink struct{ last locks.Reply }

func (x *replySink) Push(r *locks.Reply) {
	if r.Op != 0 {
		x.last = *r
	}
}

// submit sends p a command on a connection of its own.
func (w *world) submit(p *process, cmd locks.Command) *replySink {
	sink := new(replySink)
	w.checker.recordAcquire(p, cmd)
	p.runRequest(func() { p.node.Open(locks.Origin{}, sink).Submit([]locks.Command{cmd}, func() {}) })
	return sink
}
