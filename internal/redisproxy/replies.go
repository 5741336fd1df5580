package redisproxy

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"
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
			if c.proxy.memory.release(r.reserved); !r.failed {
				c.servedAt = time.Now()
			}
		}
		c.writing, c.unanswered = false, slices.Delete(c.unanswered, 0, n)
		signal(c.room)
	}
}

// deliver writes the replies of batch, and declines the grants that the client does not learn of.
func (c *conn) deliver(batch []*request) {
	// The probe comes first, because a renewed grant cannot be declined.
	var probe []byte
	if (c.inputEnded.Load() || c.in.hasBacklog.Load()) && slices.ContainsFunc(batch, (*request).hasAcquired) {
		probe = c.probe(batch[0])
	}
	if !c.broken.Load() {
		c.renew(batch)
	}
	var out []byte
	starts := make([]int, len(batch))
	for i, r := range batch {
		r.checkLeases()
		starts[i], out = len(out), appendReply(out, r.reply, r.protocol)
	}
	written := 0
	if !bytes.HasPrefix(out, probe) { // the first reply has turned into an error
		c.breakOff()
	} else if n := c.write(out[len(probe):]); n > 0 {
		written = len(probe) + n
	}
	for i, r := range batch {
		if _, failed := r.reply.(errorReply); failed || starts[i] >= written {
			c.proxy.decline(&c.requests, r.leases)
		}
	}
}

func (r *request) hasAcquired() bool {
	return slices.ContainsFunc(r.leases, func(s *step) bool { return s.action == acquire })
}

// probe finds out whether the client has left, and returns the bytes of first's reply that it has used
// for that. The end of the input does not tell, since a client may close only its sending side, and the
// first write to a closed connection succeeds. But it causes a reset, which makes the second fail.
func (c *conn) probe(first *request) []byte {
	wait := min(time.Since(later(c.wroteAt, first.arrived.at))/10, maxProbeWait)
	if c.inputEnded.Load() {
		wait = max(wait, minProbeWait)
	}
	first.checkLeases()
	prefix := appendReply(nil, first.reply, first.protocol)[:2] // no reply is complete without its line end
	if c.write(prefix[:1]) > 0 {
		time.Sleep(wait)
		c.write(prefix[1:])
	}
	return prefix
}

// write returns the number of bytes written.
func (c *conn) write(b []byte) int {
	if c.broken.Load() {
		return 0
	}
	c.wroteAt = time.Now()
	c.nc.SetWriteDeadline(c.wroteAt.Add(ioTimeout))
	n, err := c.nc.Write(b)
	if err != nil {
		c.breakOff()
	}
	return n
}

// breakOff ends the output. The reader still gets time for the releases that have been received.
func (c *conn) breakOff() {
	c.broken.Store(true)
	if tcp, ok := c.nc.(interface{ CloseWrite() error }); ok {
		tcp.CloseWrite()
	}
	c.stopReadingIn(commandTimeout)
}

// renew restarts each lease of which a tenth may have passed, as in a failover or behind a slow
// command. Redis replies at once, so many clients count a TTL from the reply.
func (c *conn) renew(batch []*request) {
	var renewals sync.WaitGroup
	for _, r := range batch {
		for _, s := range r.leases {
			if time.Since(s.sentAt) > s.lease/10 && !s.superseded.Load() {
				c.proxy.spawn(&renewals, func() { r.renew(s) })
			}
		}
	}
	renewals.Wait()
}

func (r *request) renew(s *step) {
	ctx, cancel := context.WithDeadline(context.Background(), r.deadline())
	defer cancel()
	sentAt := time.Now()
	if err := r.conn.proxy.cluster.lengthen(ctx, s.name, s.token, s.lease); err == nil {
		s.sentAt = sentAt
	} else if !s.superseded.Load() {
		s.renewalErr = err
	}
}

// checkLeases turns r's reply into an error if a lease that it reports may have ended.
func (r *request) checkLeases() {
	for _, s := range r.leases {
		if s.renewalErr != nil {
			r.reply = toErrorReply(s.renewalErr)
		} else if time.Since(s.sentAt) >= s.lease {
			r.reply = errExpiredInFlight
		}
	}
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
