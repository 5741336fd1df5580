package ws

import (
	"runtime"
	"time"

	"golang.org/x/time/rate"

	"holdfast/internal/locks"
)

// backlogPause is the longest that the reader pauses for a client with a backlog of responses. A
// client that reads is slowed to its own pace; one that does not eventually reaches OutputLimit.
const backlogPause = 100 * time.Millisecond

// pacer keeps one connection from monopolizing the node. Only the reader uses it.
type pacer struct {
	limiter      *rate.Limiter // nil if MessageRate is 0
	yieldEvery   int           // messages between yields, few enough that their responses fit in about a quarter of OutputLimit
	messageCount int
}

func newPacer(cfg *Config) pacer {
	p := pacer{yieldEvery: min(maxBatch, 1+cfg.OutputLimit/(4*(messageOverhead+locks.MaxKeyLength)))}
	if cfg.MessageRate > 0 {
		p.limiter = rate.NewLimiter(rate.Limit(cfg.MessageRate), max(1, cfg.MessageRate/100))
	}
	return p
}

// waitForRate waits until MessageRate allows another message, and reports whether c is still open.
func (p *pacer) waitForRate(c *socket) bool {
	if p.limiter == nil || p.limiter.Allow() {
		return true
	}
	c.runBatch()
	return p.limiter.Wait(c.ctx) == nil
}

// yieldPeriodically lets other connections and c's writer run after every yieldEvery messages, and
// pauses while c has a backlog.
func (p *pacer) yieldPeriodically(c *socket) {
	p.messageCount++
	if p.messageCount%p.yieldEvery != 0 {
		return
	}
	c.runBatch()
	runtime.Gosched()
	if !c.hasBacklog() {
		return
	}
	for timeout := time.After(backlogPause); c.hasBacklog() && c.closeReason.Load() == nil; {
		select {
		case <-c.writeProgress:
		case <-timeout:
			return
		}
	}
}

// hasBacklog reports whether unsent responses exceed a quarter of OutputLimit. It includes replies
// that await replication or fsync, because those arrive in a burst.
func (c *socket) hasBacklog() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.limitedBytes+c.out.awaitedReplies*messageOverhead > c.srv.cfg.OutputLimit/4
}
