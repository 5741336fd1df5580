package ws

import (
	"runtime"
	"time"

	"golang.org/x/time/rate"

	"holdfast/internal/locks"
)

// backlogPause is how long the reader waits for a client that is behind with its responses.
// A client that reads is slowed to its own pace; one that does not reaches OutputLimit.
const backlogPause = 100 * time.Millisecond

// pacer keeps one connection from monopolizing the node. It belongs to the reader.
type pacer struct {
	limiter  *rate.Limiter // nil: no MessageRate
	turn     int           // messages between two yields; their responses take a small part of OutputLimit
	messages int
}

func newPacer(cfg *Config) pacer {
	p := pacer{turn: min(maxBatch, 1+cfg.OutputLimit/(4*(itemOverhead+locks.MaxKeyLength)))}
	if cfg.MessageRate > 0 {
		p.limiter = rate.NewLimiter(rate.Limit(cfg.MessageRate), max(1, cfg.MessageRate/100))
	}
	return p
}

// admit waits until MessageRate allows another message, and reports whether c is still open.
func (p *pacer) admit(c *socket) bool {
	if p.limiter == nil || p.limiter.Allow() {
		return true
	}
	c.runBatch()
	return p.limiter.Wait(c.ctx) == nil
}

// yield lets other connections and c's writer run at the end of a turn.
func (p *pacer) yield(c *socket) {
	if p.messages++; p.messages%p.turn != 0 {
		return
	}
	c.runBatch()
	runtime.Gosched()
	if !c.backlogged() {
		return
	}
	for timeout := time.After(backlogPause); c.backlogged() && c.closing.Load() == nil; {
		select {
		case <-c.written:
		case <-timeout:
			return
		}
	}
}

// backlogged also counts the responses that wait for a standby or the disk, because they arrive all at once.
func (c *socket) backlogged() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.bytes+c.out.due*itemOverhead > c.srv.cfg.OutputLimit/4
}
