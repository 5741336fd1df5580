package belief

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"time"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// usage is what the history has used of its limits, as far as the test can tell without trusting a
// refusal. It is guarded by world.mu.
type usage struct {
	rates   map[int]*requestRate // by host
	samples []usageSample
}

// requestRate follows the requests of a host as a node's rate limit does, but counts all of them.
type requestRate struct{ refilledAt, exhaustedAt time.Duration }

type usageSample struct {
	at time.Duration
	locks.Stats
}

// sampleMargin is how many claims can end in the batch of requests that reaches a limit. The exact
// boundaries are tested in internal/locks.
const sampleMargin = 3

var settingPattern = regexp.MustCompile(`limit reached.*HOLDFAST_(MAX_[A-Z_]+)`)

func (w *world) countRequestLocked(host int) {
	limit := w.number("MAX_REQUESTS_PER_ADDRESS")
	if limit == 0 {
		return
	}
	if w.rates[host] == nil {
		w.rates[host] = &requestRate{}
	}
	r, cost := w.rates[host], sec/time.Duration(limit)
	// One request of slack, because the network can bring two requests closer together.
	if r.refilledAt = min(max(r.refilledAt, w.now())+cost, w.now()+sec); r.refilledAt > w.now()+sec-cost {
		r.exhaustedAt = w.now()
	}
}

// countedConn counts the requests that a client writes to a connection or a tunnel.
type countedConn struct {
	net.Conn
	count func([]byte) []byte
}

func (c countedConn) Write(p []byte) (int, error) {
	c.count(p)
	return c.Conn.Write(p)
}

func (w *world) countRequests(host int, dial dialFunc) dialFunc {
	if w.number("MAX_REQUESTS_PER_ADDRESS") == 0 {
		return dial
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countedConn{c, eachFrame(func(_, data []byte) ([]byte, int) {
			var r wire.Request
			n, err := r.Decode(data)
			if err != nil {
				return nil, 0
			}
			if n > 0 && r.Op != wire.OpPing && r.Op != wire.OpHello {
				w.withLock(func() { w.countRequestLocked(host) })
			}
			return nil, n
		})}, nil
	}
}

// sampleSoonLocked samples a node's table once it has handled the input that it is reading. Virtual time
// does not advance before that.
func (p *process) sampleSoonLocked() {
	w := p.w
	if !w.on("small-limits") || p.samplePending {
		return
	}
	p.samplePending = true
	time.AfterFunc(1, func() {
		stats := p.node.Status().Stats
		w.withLock(func() { p.samplePending, w.samples = false, append(w.samples, usageSample{w.now(), stats}) })
	})
}

// limitRisk excuses the error of a request that a host made at began, if it names a limit that has
// been reached since. The probes stay within the limits of a connection and of a key.
func (w *world) limitRisk(err any, host int, began time.Duration) risk {
	match := settingPattern.FindStringSubmatch(fmt.Sprint(err))
	if match == nil {
		return noRisk
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	setting := match[1]
	if setting == "MAX_REQUESTS_PER_ADDRESS" {
		return limitReached.when(w.rates[host] != nil && w.rates[host].exhaustedAt >= began)
	}
	peak := 0
	for _, s := range w.samples {
		if s.at >= began {
			peak = max(peak, map[string]int{"MAX_KEYS": s.Keys, "MAX_HOLDERS": s.Held, "MAX_WAITERS": s.Waiters}[setting])
		}
	}
	return limitReached.when(w.on("small-limits") && peak > 0 && peak+sampleMargin >= must(strconv.Atoi(smallLimits[setting])))
}
