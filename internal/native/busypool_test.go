package native

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/wire"
)

// A connection becomes busy above 32 KB of input, and each pause halves the count. Without pauses
// to observe, the 32 KB must arrive within busyWindow.
func TestInputMeter(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		const paused, waited = 0, -1
		m := inputMeter{windowStart: time.Now()}
		for i, step := range []struct {
			bytes int
			busy  bool
		}{
			{busyBytes, false}, {1, true}, {1, true},
			{paused, false}, {busyBytes/2 - 2, false}, {2, true},
			{waited, false}, {busyBytes - 1, false}, {1, true},
		} {
			switch step.bytes {
			case paused:
				m.recordPause()
			case waited:
				time.Sleep(busyWindow + 1)
				fallthrough
			default:
				if got := m.addInput(max(step.bytes, 1)); got != step.busy {
					t.Errorf("step %d: busy %v", i, got)
				}
			}
		}
	})
}

// While the busy pool has no free worker, a busy connection waits and other connections are still
// served.
func TestBusyConnectionsDoNotBlockOthers(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory)
		defer f.stop()
		busy, other := f.connectWithHello("busy"), f.connectWithHello("other")
		defer other.close()
		defer busy.close()
		f.srv.busyPool.setMaxWorkers(0)
		const many = 20_000
		go busy.sendBytes(encodePings(many))
		synctest.Wait()
		early := len(busy.takeReplies())
		if early == 0 || early > many/2 {
			t.Errorf("%d of %d requests were answered without a worker", early, many)
		}
		other.send(wire.Request{Op: wire.OpPing, ID: 1})
		if r := other.nextReply(); r.Op != wire.OpPing {
			t.Errorf("the other client was answered %v", r)
		}
		f.srv.busyPool.workers.Go(f.srv.busyPool.runWorker)
		time.Sleep(time.Second) // allow for the pauses that a slow reader gets
		if late := len(busy.takeReplies()); early+late != many {
			t.Errorf("%d and %d of %d requests were answered", early, late, many)
		}
	})
}

// Busy connections are served round-robin, one buffer of input at a time.
func TestBusyPoolIsRoundRobin(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory)
		defer f.stop()
		f.srv.busyPool.setMaxWorkers(0)
		const clients, many = 3, 4000 // 180 KB per client, which is busy after the first 64 KB
		var all [clients]*client
		for i := range all {
			all[i] = f.connectWithHello(fmt.Sprint("client ", i))
			defer all[i].close()
			go all[i].sendBytes(encodeTries(fmt.Sprint(i), many))
		}
		synctest.Wait()
		for _, c := range all {
			c.takeReplies()
		}
		f.srv.busyPool.workers.Go(f.srv.busyPool.runWorker)
		time.Sleep(time.Second)      // allow for the pauses that a slow reader gets
		clientOf := map[uint64]int{} // client by token; tokens give the order of processing
		for i, c := range all {
			for _, r := range c.takeReplies() {
				clientOf[r.Token] = i
			}
		}
		order := slices.Sorted(maps.Keys(clientOf))
		first := clientOf[order[0]]
		second := slices.IndexFunc(order, func(token uint64) bool { return clientOf[token] != first })
		third := slices.IndexFunc(order, func(token uint64) bool { return clientOf[token] == clients-first-clientOf[order[second]] })
		if most := bufferBytes / len(encodeTries("0", 1)); second > most || third-second > most || third < second {
			t.Errorf("the second client had its turn after %d requests, the third after %d", second, third)
		}
	})
}

// One busy connection occupies only one worker, even if more are allowed.
func TestBusyConnectionUsesOneWorker(t *testing.T) {
	f := startFixture(t, loopback)
	f.srv.busyPool.setMaxWorkers(4)
	const many = 20_000
	busy := f.connectRaw()
	var sent sync.WaitGroup
	sent.Go(func() { busy.nc.Write(encodePings(many)) })
	for range many {
		busy.read(t)
	}
	sent.Wait()
	f.srv.busyPool.mu.Lock()
	defer f.srv.busyPool.mu.Unlock()
	if got := f.srv.busyPool.startedWorkers; got > 1 {
		t.Errorf("%d workers have worked on one connection", got)
	}
}

// A continuous stream of requests over real sockets is answered completely and in order, whether
// the reader or the busy pool processes it.
func TestBusyConnectionsAreAnswered(t *testing.T) {
	f := startFixture(t, loopback)
	const many = 20_000
	var frames []byte
	for id := range uint32(many) {
		frames = wire.AppendRequest(frames, &wire.Request{Op: wire.OpPing, ID: id + 1})
	}
	var clients sync.WaitGroup
	for range 3 {
		c := f.connectRaw()
		clients.Go(func() { c.nc.Write(frames) })
		clients.Go(func() {
			for id := range uint32(many) {
				if r := c.read(t); r.ID != id+1 {
					t.Errorf("request %d was answered %v", id+1, r)
					return
				}
			}
		})
	}
	clients.Wait()
}

// encodeTries returns the frames of n TRY acquires on distinct keys.
func encodeTries(prefix string, n int) []byte {
	var b []byte
	for id := range uint32(n) {
		b = wire.AppendRequest(b, new(tryRequest(id+1, fmt.Sprint(prefix, " ", id))))
	}
	return b
}

func (p *busyPool) setMaxWorkers(workers int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxWorkers = workers
}
