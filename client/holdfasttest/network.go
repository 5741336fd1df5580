package holdfasttest

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/replica"
)

// network carries messages between the nodes of a cluster, in memory and in
// order. One goroutine hands them to the nodes.
type network struct {
	fed  func()        // called after each message
	wake chan struct{} // one slot: there is something in the queue

	mu    sync.Mutex // guards what follows; after a node's own
	nodes []*process // by rank; nil: it is down
	split bool       // rank apart and the others do not reach each other
	apart int
	links map[replica.LinkID]*link
	last  replica.LinkID
	queue []delivery
	busy  bool // a message is being handed over
	idle  *sync.Cond
}

// link joins two nodes. It has the same number at both ends.
type link struct{ ends [2]*process }

// delivery is something for a node to take in.
type delivery struct {
	to *process
	in replica.Input
}

// redialEvery is how often nodes without a link to each other try anew.
const redialEvery = 50 * time.Millisecond

// pullBytes is how much of the event stream fits into one message.
const pullBytes = 64 << 10

func newNetwork(nodes int, fed func()) *network {
	w := &network{fed: fed, wake: make(chan struct{}, 1), nodes: make([]*process, nodes), links: map[replica.LinkID]*link{}}
	w.idle = sync.NewCond(&w.mu)
	return w
}

// run carries messages until ctx ends.
func (w *network) run(ctx context.Context) {
	redial := time.NewTicker(redialEvery)
	defer redial.Stop()
	for {
		w.deliver()
		select {
		case <-w.wake:
		case <-redial.C:
			w.mu.Lock()
			w.dialAllLocked()
			w.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// deliver empties the queue.
func (w *network) deliver() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 {
		next := w.queue[0]
		w.queue = w.queue[1:]
		if w.nodes[next.to.rank] != next.to {
			continue // it is down
		}
		w.busy = true
		w.mu.Unlock()
		next.to.node.Step(next.in)
		w.fed()
		w.mu.Lock()
		w.busy = false
	}
	w.idle.Broadcast()
}

// settle waits until nobody has anything more to say.
func (w *network) settle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.busy || len(w.queue) > 0 {
		w.idle.Wait()
	}
}

func (w *network) put(to *process, in replica.Input) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[to.rank] != to {
		to.early = append(to.early, in)
		return
	}
	w.putLocked(to, in)
}

func (w *network) putLocked(to *process, in replica.Input) {
	w.queue = append(w.queue, delivery{to, in})
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// push carries out what a node asks of its links. It is called under the node's
// mutex, and false for what is not about links.
func (w *network) push(from *process, a replica.Action) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[from.rank] != from {
		return isForLinks(a) // nobody hears it any more
	}
	switch a := a.(type) {
	case replica.Send:
		if l := w.links[a.Link]; l != nil {
			w.putLocked(l.other(from), replica.Received{Link: a.Link, Data: replica.AppendMessage(nil, a.Msg)})
			if a.Lane == replica.Bulk {
				w.putLocked(from, replica.Pull{Link: a.Link, Max: pullBytes})
			}
		}
	case replica.Wake:
		w.putLocked(from, replica.Pull{Link: a.Link, Max: pullBytes})
	case replica.CloseLink:
		if l := w.links[a.Link]; l != nil {
			delete(w.links, a.Link)
			w.putLocked(l.other(from), replica.LinkDown{Link: a.Link})
		}
	case replica.Redial:
		w.dialLocked(from, int(a.Peer))
	}
	return isForLinks(a)
}

func isForLinks(a replica.Action) bool {
	switch a.(type) {
	case replica.Send, replica.Wake, replica.CloseLink, replica.Redial:
		return true
	}
	return false
}

func (l *link) other(than *process) *process {
	if l.ends[0] == than {
		return l.ends[1]
	}
	return l.ends[0]
}

// dialAllLocked links every two nodes that reach each other. Those that do not
// hear that the other one's port is closed: they need not wait to be sure that
// it is gone.
func (w *network) dialAllLocked() {
	for _, from := range w.nodes {
		for to := range w.nodes {
			if from != nil && to != from.rank {
				w.dialLocked(from, to)
			}
		}
	}
}

func (w *network) dialLocked(from *process, to int) {
	peer := w.nodes[to]
	if peer == nil || w.cutLocked(from.rank, to) {
		w.putLocked(from, replica.DialFailed{Peer: replica.Rank(to), Refused: true})
		return
	}
	for _, l := range w.links {
		if l.ends == [2]*process{from, peer} || l.ends == [2]*process{peer, from} {
			return
		}
	}
	w.last++
	w.links[w.last] = &link{[2]*process{from, peer}}
	w.putLocked(peer, replica.LinkUp{Link: w.last})
	w.putLocked(from, replica.LinkUp{Link: w.last, Dialled: true})
}

func (w *network) cutLocked(a, b int) bool { return w.split && (a == w.apart) != (b == w.apart) }

// join takes in a node that starts.
func (w *network) join(p *process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[p.rank] = p
	for _, in := range p.early {
		w.putLocked(p, in)
	}
	w.dialAllLocked()
}

// lose takes a node out that has crashed.
func (w *network) lose(p *process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[p.rank] == p {
		w.nodes[p.rank] = nil
		w.dropLocked(func(l *link) bool { return l.ends[0] == p || l.ends[1] == p })
	}
}

// cut splits one node from the others.
func (w *network) cut(rank int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.split, w.apart = true, rank
	w.dropLocked(func(l *link) bool { return w.cutLocked(l.ends[0].rank, l.ends[1].rank) })
}

// mend ends a split.
func (w *network) mend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.split = false
	w.dialAllLocked()
}

// dropLocked breaks links, and lets their nodes find out why.
func (w *network) dropLocked(which func(*link) bool) {
	for id, l := range w.links {
		if which(l) {
			delete(w.links, id)
			for _, end := range l.ends {
				w.putLocked(end, replica.LinkDown{Link: id})
			}
		}
	}
	w.dialAllLocked()
}
