//go:build linux

package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// nativeClient is a loadClient that implements the native protocol as documented. Goroutines
// pipeline requests with tickets over one connection to the active node, and resend them with RETRY
// after a disconnect or a "moved" response.
type nativeClient struct {
	history *history
	cluster *testCluster
	name    string

	mu             sync.Mutex // guards the fields below; held while dialing, since all callers need the connection
	conn           *harness.Pipeline
	activeAddrHint string // last reported address of the active node
	nextNode       int    // index of the next node to try
	keepAlives     sync.WaitGroup
}

func newNativeClient(h *history, s *testCluster, name string) *nativeClient {
	return &nativeClient{history: h, cluster: s, name: name}
}

func (p *nativeClient) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		p.conn.Close()
	}
	p.keepAlives.Wait()
}

// connect returns a connection to the active node. old, if not nil, is a connection that no longer
// leads there.
func (p *nativeClient) connect(ctx context.Context, old *harness.Pipeline) (*harness.Pipeline, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil && p.conn != old && !isClosed(p.conn) {
		return p.conn, nil
	}
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
	for end := time.Now().Add(harness.Timeout); ctx.Err() == nil; sleepCtx(ctx, redialDelay) {
		if time.Now().After(end) {
			return nil, errGaveUp
		}
		if c := p.dialLocked(); c != nil {
			return c, nil
		}
	}
	return nil, context.Cause(ctx)
}

func isClosed(c *harness.Pipeline) bool {
	select {
	case <-c.Closed():
		return true
	default:
		return false
	}
}

// dialLocked tries one address, and returns nil if it is not the active node.
func (p *nativeClient) dialLocked() *harness.Pipeline {
	addr := p.activeAddrHint
	if addr == "" {
		addr = p.cluster.nodes[p.nextNode%len(p.cluster.nodes)].nativeAddr()
		p.nextNode++
	}
	p.activeAddrHint = ""
	c, err := p.cluster.openConn(addr, dialTimeout, nil)
	if err != nil {
		return nil
	}
	if c.Welcome.Role != wire.RoleActive {
		p.activeAddrHint = string(c.Welcome.Addr)
		c.Close()
		return nil
	}
	p.keepAlives.Go(func() { c.KeepAlive(200 * time.Millisecond) })
	p.conn = c
	return c
}

// sendFunc sends a request and returns the channel that will receive its response.
type sendFunc func(*harness.Pipeline, wire.Request) (<-chan wire.Reply, error)

// sendWithRetry sends a request until the active node responds. The first attempt sends r, and
// later attempts send retry.
func (p *nativeClient) sendWithRetry(ctx context.Context, r, retry wire.Request, send sendFunc) (got wire.Reply, node string, retried bool, err error) {
	var c *harness.Pipeline
	for {
		if c, err = p.connect(ctx, c); err != nil {
			return got, "", retried, err
		}
		answer, err := send(c, r)
		if err == nil {
			got, err = c.Await(ctx, answer)
		}
		switch {
		case ctx.Err() != nil && err != nil:
			return got, "", retried, err
		case err == nil && got.Status != wire.StatusMoved && !(got.Status == wire.StatusError && got.Code == wire.CodeUnavailable):
			return got, string(c.Welcome.Node), retried, nil
		case err == nil:
			p.handleRedirect(got)
		default:
			retried = true
		}
		r = retry
	}
}

func (p *nativeClient) handleRedirect(r wire.Reply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.activeAddrHint = string(r.Addr)
}

func (p *nativeClient) acquire(ctx context.Context, key string, lease time.Duration) (*grantRecord, heldLock, error) {
	r := harness.Acquire(key, lease)
	rand.Read(r.Ticket[:])
	retry := r
	retry.Flags |= wire.FlagRetry
	a := &grantRecord{client: p.name, key: key, lease: lease, hasTicket: true, sentAt: p.history.now()}
	var queuedAt atomic.Int64
	got, node, _, err := p.sendWithRetry(ctx, r, retry, func(c *harness.Pipeline, r wire.Request) (<-chan wire.Reply, error) {
		return c.SendAcquire(r, func() { queuedAt.CompareAndSwap(0, int64(p.history.now())) })
	})
	if err != nil {
		return nil, nil, err
	}
	if got.Status != wire.StatusGranted {
		return nil, nil, fmt.Errorf("acquire %q got the response %c %d %s", key, got.Status, got.Code, got.Message)
	}
	a.grantedAt, a.token, a.node, a.queuedAt = p.history.now(), got.Token, node, instant(queuedAt.Load())
	return a, &nativeHold{p, key, got.Token}, nil
}

type nativeHold struct {
	client *nativeClient
	key    string
	token  uint64
}

func (l *nativeHold) release(ctx context.Context) (holds, retried bool, err error) {
	r := harness.Release(l.key, l.token)
	got, _, retried, err := l.client.sendWithRetry(ctx, r, r, (*harness.Pipeline).Send)
	return interpretTokenReply(got, wire.StatusReleased, retried, err)
}

func (l *nativeHold) extend(ctx context.Context, lease time.Duration) (holds, retried bool, err error) {
	r := harness.Extend(l.key, l.token, lease)
	got, _, retried, err := l.client.sendWithRetry(ctx, r, r, (*harness.Pipeline).Send)
	return interpretTokenReply(got, wire.StatusExtended, retried, err)
}

func interpretTokenReply(got wire.Reply, good wire.Status, retried bool, err error) (bool, bool, error) {
	switch {
	case err != nil:
		return false, retried, err
	case got.Status != good && got.Status != wire.StatusNone:
		return false, retried, fmt.Errorf("%c of %q got the response %c %d %s", got.Op, got.Key, got.Status, got.Code, got.Message)
	}
	return got.Status == good, retried, nil
}
