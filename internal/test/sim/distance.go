package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/replica"
)

// This file models distant sites, and links with a limited bandwidth and a queue.

const (
	// maxRoundTrip is the distance that the default settings must cover.
	maxRoundTrip = 400 * time.Millisecond

	// maxQueueDelay is how long the bytes that a link has in flight may keep a heartbeat waiting.
	maxQueueDelay = 300 * time.Millisecond

	// handshakeRoundTrips is what a dial takes: TCP, TLS, the WebSocket upgrade and the proof of the secret.
	handshakeRoundTrips = 4
)

// spreadSites puts the nodes at sites that are up to roundTrip apart, and two of the first few exactly so.
func (w *world) spreadSites(r *rand.Rand, nodes int, roundTrip time.Duration) {
	far := roundTrip / 2
	for i := range w.nodes {
		w.sites[i] = []time.Duration{0, far, time.Duration(r.Int64N(int64(far)))}[r.IntN(3)]
	}
	order := r.Perm(nodes)
	w.sites[order[0]], w.sites[order[1]] = 0, far
}

// drawDistances spreads the nodes over the Earth and, in half of the runs, limits the bandwidth between sites.
func (w *world) drawDistances(r *rand.Rand, nodes int) {
	w.spreadSites(r, nodes, min(maxRoundTrip, time.Duration(50+r.IntN(700))*time.Millisecond))
	w.cfg.FailbackDelay /= 10 // the role may move up one node at a time, and each step doubles the delay
	if r.IntN(2) == 0 {
		w.siteBandwidth = 30_000 + r.IntN(100_000)
		w.queueDelay = time.Duration(1 + r.Int64N(int64(maxQueueDelay)))
	}
	w.log("the sites are at %v, with %d bytes per second and queues of %v", w.sites[:len(w.nodes)], w.siteBandwidth, w.queueDelay)
}

// oneWay returns the time that a message takes between the sites of two nodes.
func (w *world) oneWay(a, b int) time.Duration { return (w.sites[a] - w.sites[b]).Abs() }

// longestRoundTrip returns the round trip between the farthest sites, with full queues.
func (w *world) longestRoundTrip() time.Duration {
	return 2 * (slices.Max(w.sites[:]) + w.queueDelay)
}

// relinkTime returns what distance adds to the time from a dial until both nodes count each other as alive.
func (w *world) relinkTime() time.Duration { return (handshakeRoundTrips + 2) * w.longestRoundTrip() }

// dialDistant is dial between two sites. As in the real dialer, dials do not overlap.
func (w *world) dialDistant(from, to *process) {
	if from.dialing[to.rank] {
		return
	}
	from.dialing[to.rank] = true
	boot, roundTrip := from.bootID, 2*w.oneWay(from.rank, to.rank)
	end := func(after time.Duration, outcome func()) {
		w.after(after, func() {
			if from.isRunning(boot) {
				from.dialing[to.rank] = false
				outcome()
			}
		})
	}
	failed := replica.DialFailed{Peer: from.rankOf(to)}
	switch {
	case w.isCut(from.rank, to.rank) || w.isCut(to.rank, from.rank) || to.paused:
		end(w.cfg.FailureTimeout, func() { from.deliverInput(failed) })
	case !to.up:
		failed.Refused = from.hadLink[to.rank]
		end(roundTrip, func() { from.deliverInput(failed) })
	default:
		l := w.newConn(from, to)
		w.after(handshakeRoundTrips*roundTrip-roundTrip/2, func() { l.establish(1) })
		end(handshakeRoundTrips*roundTrip, func() {
			if l.establish(0); !l.established[0] {
				from.deliverInput(failed)
			}
		})
	}
}

func (l *peerConn) oneWay() time.Duration { return l.world.oneWay(l.ends[0].rank, l.ends[1].rank) }

// hasQueue reports whether the connection crosses a link between sites whose bandwidth is limited.
func (l *peerConn) hasQueue() bool { return l.world.siteBandwidth > 0 && l.oneWay() > 0 }

// unqueuedTime returns how long it takes until all bulk data from one end has entered the queue.
func (l *peerConn) unqueuedTime(end int) time.Duration {
	return max(l.busyUntil[end]-l.world.now-l.world.queueDelay, 0)
}

// sendThroughQueue sends a message behind those in the queue. Bulk data enters it only as it has room,
// so control messages overtake the rest.
func (l *peerConn) sendThroughQueue(end int, data []byte, lane replica.Lane) {
	w := l.world
	if lane == replica.Bulk {
		l.busyUntil[end] = max(l.busyUntil[end], w.now) + time.Duration(len(data))*time.Second/time.Duration(w.siteBandwidth)
	}
	queued := min(max(l.busyUntil[end]-w.now, 0), w.queueDelay)
	if lane == replica.Control {
		l.send(end, data, queued)
		return
	}
	w.after(l.unqueuedTime(end), func() { l.send(end, data, queued) })
}
