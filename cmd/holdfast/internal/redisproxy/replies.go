package redisproxy

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// A check for a client that has left waits for a tenth of the time for which the client has been
// waiting, because that makes it likely. These limit that wait.
const (
	minProbeWait = 10 * time.Millisecond // only after the end of the input, so that pipelines stay fast
	maxProbeWait = 250 * time.Millisecond
)

// writeReplies writes the replies that are next and complete, unless another goroutine is doing so.
func (c *conn) writeReplies() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.writing {
		n := 0
		for n < len(c.unanswered) && c.unanswered[n].isFinished() {
			n++
		}
		if n == 0 {
			return
		}
		batch := c.unanswered[:n]
		c.writing = true
		c.mu.Unlock()
		c.deliver(batch)
		c.mu.Lock()
		for _, r := range batch {
			c.proxy.memory.release(r.reserved)
		}
		c.writing, c.unanswered = false, slices.Delete(c.unanswered, 0, n)
		signal(c.room)
	}
}

// deliver writes the replies of batch, and declines the grants that the client does not learn of.
func (c *conn) deliver(batch []*request) {
	if (c.inputEnded.Load() || c.in.hasBacklog.Load()) && slices.ContainsFunc(batch, (*request).hasAcquired) && c.probe(batch[0]) {
		batch = batch[1:]
	}
	// No reply waits for a renewal beyond its own deadline.
	for i := slices.IndexFunc(batch, (*request).needsRenewal); i >= 0; i = slices.IndexFunc(batch, (*request).needsRenewal) {
		left := time.Until(batch[i].deadline())
		c.writeBatch(batch[:i]) // the time for which a slow client blocks this does not count
		deadline := time.Now().Add(left)
		batch = batch[i:]
		if time.Now().Before(deadline) && c.renew(batch, deadline) {
			break
		}
		c.renew(batch[:1], deadline) // records the error
		c.writeBatch(batch[:1])
		batch = batch[1:]
	}
	c.writeBatch(batch)
}

func (c *conn) writeBatch(batch []*request) {
	var out []byte
	starts := make([]int, len(batch))
	for i, r := range batch {
		starts[i], out = len(out), r.appendReply(out)
	}
	written := c.write(out)
	for i, r := range batch {
		r.settle(starts[i] < written)
	}
}

func (r *request) hasAcquired() bool {
	return slices.ContainsFunc(r.leases, func(s *step) bool { return s.action == acquire })
}

// settle follows the write of r's reply. It declines r's grants unless that was written and reports them.
func (r *request) settle(written bool) {
	if len(r.keys) > 0 && !r.hasFailed() {
		r.conn.mu.Lock()
		r.conn.servedAt = time.Now()
		r.conn.mu.Unlock()
	}
	r.conn.proxy.logRefusal(r.reply)
	if r.hasFailed() || !written {
		r.conn.proxy.decline(&r.conn.requests, r.leases)
	}
}

// probe writes r's reply in a way that shows whether the client has left, and reports whether it did.
// The end of the input does not tell, since a client may close only its sending side, and the first
// write to a closed connection succeeds. But that write causes a reset, which makes the next one fail.
func (c *conn) probe(r *request) bool {
	silence := time.Since(later(c.wroteAt, r.arrived.at))
	switch {
	case !r.hasAcquired():
		c.renew([]*request{r}, r.deadline())
	case !r.needsRenewal():
	case silence < maxProbeWait: // few clients give up so soon
		return false
	default: // a renewed grant could not be declined, and a reply that has begun cannot become an error
		r.reply = errTooSlow
	}
	wait := min(silence/10, maxProbeWait)
	if c.inputEnded.Load() {
		wait = max(wait, minProbeWait)
	}
	out := r.appendReply(nil)
	if !r.hasFailed() {
		for _, s := range r.leases {
			wait = min(wait, (s.lease-time.Since(s.sentAt))/10)
		}
	}
	if c.write(out[:1]) > 0 {
		time.Sleep(wait)
	}
	c.write(out[1:2]) // a relay may have closed only now; no reply is complete without its line end
	r.settle(c.write(out[2:]) > 0)
	return true
}

// write returns the number of bytes written.
func (c *conn) write(b []byte) int {
	if len(b) == 0 || c.broken.Load() {
		return 0
	}
	c.wroteAt = time.Now()
	c.nc.SetWriteDeadline(c.wroteAt.Add(ioTimeout))
	n, err := c.nc.Write(b)
	if err != nil {
		c.broken.Store(true)
		c.stopReadingIn(commandTimeout) // time for the releases that have been received
	}
	return n
}

// renew restarts each lease of which a tenth may have passed, as in a failover or behind a slow
// command. Redis replies at once, so many clients count a TTL from the reply.
func (c *conn) renew(batch []*request, deadline time.Time) (inTime bool) {
	ctx, stop := context.WithDeadline(context.Background(), deadline)
	defer stop()
	var renewals sync.WaitGroup
	for _, r := range batch {
		for _, s := range r.leases {
			if s.needsRenewal() && !c.broken.Load() {
				c.proxy.spawn(&renewals, func() { r.renew(ctx, s) })
			}
		}
	}
	renewals.Wait()
	return ctx.Err() == nil
}

func (s *step) needsRenewal() bool { return time.Since(s.sentAt) > s.lease/10 && !s.superseded.Load() }

func (r *request) needsRenewal() bool { return slices.ContainsFunc(r.leases, (*step).needsRenewal) }

func (r *request) renew(ctx context.Context, s *step) {
	sentAt := time.Now()
	err := r.conn.proxy.cluster.lengthen(ctx, s.name, s.token, s.lease)
	r.conn.proxy.own.lengthen(queueKey{r.db, s.key}, s, sentAt, err)
	if err == nil {
		s.sentAt, s.renewalErr = sentAt, nil
	} else if !s.superseded.Load() {
		s.renewalErr = err
	}
}

// appendReply appends r's reply, which becomes an error if a lease that it reports may have ended.
func (r *request) appendReply(b []byte) []byte {
	for _, s := range r.leases {
		if s.renewalErr != nil {
			r.reply = toErrorReply(s.renewalErr)
		} else if time.Since(s.sentAt) >= s.lease {
			r.reply = errExpiredInFlight
		}
	}
	return resp.AppendReply(b, r.reply, r.protocol)
}

// decline releases the grants of the acquire steps among steps. Their client may have tried again at
// any proxy, found its value in the key and taken that for success. That always extends the grant (see
// confirm), and the cluster then refuses the release. A grant that is not released is left to expire.
func (p *Proxy) decline(wg *sync.WaitGroup, steps []*step) {
	for _, s := range steps {
		if s.action == acquire {
			p.spawn(wg, func() { p.cluster.client.Decline(context.Background(), s.name, s.token) })
		}
	}
}
