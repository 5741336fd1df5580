package belief

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/wire"
)

var keys = []string{"a", "b", "rw", "sem"}

func slotsOf(key string) int {
	if key == "sem" {
		return 2
	}
	return 1
}

func drawLease(d *dice) time.Duration { return pick(d, 2*sec, 4*sec, longestLease) }

// program is one goroutine that takes locks through the Go client.
type program struct {
	*world
	id int
	d  *dice
	c  *client.Client
}

// connect returns a client with one or two connections to each node.
func (w *world) connect(id int, d *dice) *client.Client {
	var addrs []string
	for port := range pick(d, 1, 2) {
		for _, name := range names[:w.nodes] {
			addrs = append(addrs, fmt.Sprintf("%s:%d", name, port+1))
		}
	}
	return must(client.New(addrs, client.WithDialer(w.dialer(id)), client.WithFollow(client.FollowConfigured)))
}

func (w *world) runClient(id int, d *dice) {
	c := w.connect(id, d)
	defer c.Close()
	var wg sync.WaitGroup
	for range 2 {
		p := program{w, id, d.fork(), c}
		wg.Go(func() {
			for sleep(w.ctx, p.d.upTo(300*ms)) {
				if p.d.chance(4) {
					p.crashWhileHolding()
				} else {
					p.round()
				}
			}
		})
	}
	wg.Wait()
}

// job is how a program uses one lock.
type job struct {
	key           string
	lease         time.Duration
	shared, named bool
	opts          []client.AcquireOption
}

func (p program) drawJob() job {
	d := p.d
	j := job{key: pick(d, keys...), lease: drawLease(d), named: d.chance(p.ticket)}
	j.shared = j.key == "rw" && d.chance(50)
	j.opts = []client.AcquireOption{client.WithLease(j.lease), client.WithSlots(slotsOf(j.key))}
	add := func(on bool, o client.AcquireOption) {
		if on {
			j.opts = append(j.opts, o)
		}
	}
	auto := d.chance(50)
	add(j.shared, client.Shared())
	add(auto, client.WithAutoExtend())
	// On an old node the last extension before the limit is a shortening, which a later
	// holder of the ticket could not know of.
	add(auto && d.chance(25) && !(j.named && p.old), client.WithMaxHold(sec+d.upTo(8*sec)))
	add(d.chance(25), client.WithContended(func(*client.Lock, int) {}))
	add(d.chance(p.bound), client.BoundToConnection())
	if j.named {
		ticket := wire.Ticket(fmt.Appendf(nil, "%016x", d.n(1<<62)))
		p.locked(func() { p.tickets[ticket] = &ticketUse{callers: true} })
		add(true, client.WithTicket(ticket))
	}
	return j
}

// round runs one job. With a ticket of its own it tries again after a failure or a loss.
func (p program) round() {
	j := p.drawJob()
	for range 4 {
		if held := p.acquire(j); held != nil {
			p.work(j, held[0])
			if !j.named || held[0].Err() == nil {
				p.release(held)
				return
			}
		}
		if !j.named {
			return
		}
	}
}

func (p program) acquire(j job) client.Locks {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	defer time.AfterFunc(p.d.upTo(pick(p.d, 30*ms, 3*sec, 20*sec)), cancel).Stop()
	held, err := make(client.Locks, 1), error(nil)
	switch n := p.d.n(8); {
	case n == 0:
		held[0], err = p.c.TryAcquire(ctx, j.key, j.opts...)
	case n == 1 && j.key == "a" && !j.named:
		held, err = p.acquireBoth(ctx, j)
	default:
		held[0], err = p.c.Acquire(ctx, j.key, append(j.opts, client.WithWait(ms+p.d.upTo(20*sec)))...)
	}
	if err != nil {
		p.log("c%d: %v", p.id, err)
		return nil
	}
	for _, l := range held {
		p.watch(l, j.shared)
	}
	return held
}

// acquireBoth may hold one key while it waits for the other, which no program can report.
// So it runs only while there are faults.
func (p program) acquireBoth(ctx context.Context, j job) (client.Locks, error) {
	ctx, cancel := context.WithTimeout(ctx, p.untilCalm(calmAt))
	defer cancel()
	return p.c.AcquireAll(ctx, []string{"b", "a"}, j.opts...)
}

// watch records for how long the client reports l as held. The server must not end it sooner.
func (p program) watch(l *client.Lock, shared bool) {
	end := p.believe(Hold{Holder: fmt.Sprint("c", p.id), Key: l.Key(), Token: l.Token(), Shared: shared})
	p.wg.Go(func() {
		<-l.Context().Done()
		end()
		lost, ok := errors.AsType[*client.LostError](l.Err())
		p.locked(func() {
			if !ok {
				return
			}
			p.logLocked("c%d: %v", p.id, lost)
			if left := time.Until(l.Until()); left > 0 && (lost.Reason == client.LostDenied || lost.Reason == client.LostExpired) {
				p.failLocked("%v, %v before its Until", lost, left)
			}
			p.grant(l.Token()).expired = lost.Reason == client.LostExpired
		})
	})
}

func (p program) work(j job, l *client.Lock) {
	d := p.d
	mixed := d.chance(p.mixed) && !j.named
	if d.chance(20) && !p.old {
		other := p.d.fork()
		p.wg.Go(func() { p.extendFromOutside(other, l) })
	}
	for n := d.n(4); n > 0 && sleep(l.Context(), d.upTo(500*ms)); n-- {
		lease := j.lease
		if mixed {
			lease = drawLease(d)
		}
		ctx, cancel := context.WithTimeout(p.ctx, d.upTo(4*sec))
		p.extend(ctx, l, lease)
		cancel()
	}
	if mixed && d.chance(30) && p.extend(p.ctx, l, 3*sec) && p.extend(p.ctx, l, longestLease) {
		sleep(l.Context(), 8*sec)
	}
	sleep(l.Context(), d.upTo(pick(d, 100*ms, 100*ms, sec, 14*sec)))
}

func (p program) extend(ctx context.Context, l *client.Lock, lease time.Duration) bool {
	err := l.Extend(ctx, lease)
	p.log("c%d extended %d by %v: %v; %v left", p.id, l.Token(), lease, err, time.Until(l.Until()))
	return err == nil
}

func (p program) release(held client.Locks) {
	var live []uint64
	for _, l := range held {
		if l.Err() == nil {
			live = append(live, l.Token())
		}
	}
	var err error
	if len(held) == 1 {
		err = held[0].Release(p.ctx)
	} else {
		err = held.Release(p.ctx)
	}
	if err == nil {
		for _, token := range live {
			p.released(token)
		}
	}
}

// extendFromOutside is another process that extends the lock and exits.
func (p program) extendFromOutside(d *dice, l *client.Lock) {
	if !sleep(l.Context(), d.upTo(2*sec)) {
		return
	}
	c := p.connect(maxNodes+int(d.n(clients)), d)
	defer c.Close()
	_, _ = c.ExtendAtLeast(p.ctx, l.Key(), l.Token(), drawLease(d))
	p.locked(func() { p.grant(l.Token()).touched = p.now() })
}

// crashWhileHolding takes a bound lock and disconnects. The grace must end it.
func (p program) crashWhileHolding() {
	if p.old {
		return
	}
	p.c = p.connect(p.id, p.d)
	defer p.c.Close()
	j := job{key: pick(p.d, "a", "b"), opts: []client.AcquireOption{client.WithLease(longestLease), client.BoundToConnection()}}
	for _, l := range p.acquire(j) {
		p.locked(func() { p.grant(l.Token()).crashed = true })
	}
}
