package link

import (
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"

	"holdfast/internal/base/errno"
)

const (
	// connectRetry is how long a connection attempt runs alone.
	connectRetry = 300 * time.Millisecond

	// addressStagger is how long one of a host's addresses is tried before the next one is too.
	addressStagger = 100 * time.Millisecond
)

// dialResult is the outcome of one connection attempt.
type dialResult struct {
	conn net.Conn
	err  error
}

// connectTCP connects to the peer within Config.Timeout. One attempt gets all that time, for a distant
// peer. Short ones are repeated beside it, because TCP would take seconds to find a near peer after a
// network partition.
func (d *dialer) connectTCP(ctx context.Context) dialResult {
	ctx, cancel := context.WithTimeout(ctx, d.transport.cfg.Timeout)
	defer cancel()
	repeated := make(chan dialResult)
	go func() {
		r := d.repeatShortAttempts(ctx)
		cancel()
		repeated <- r
	}()
	long := d.attempt(ctx)
	wasInterrupted := ctx.Err() == context.Canceled
	cancel()
	short := <-repeated
	if long.err != nil && (short.err == nil || wasInterrupted) {
		return short
	}
	if short.err == nil {
		short.conn.Close()
	}
	return long
}

// repeatShortAttempts returns the first outcome that is not a timeout, or an error once ctx is done.
func (d *dialer) repeatShortAttempts(ctx context.Context) dialResult {
	for sleep(ctx, connectRetry, nil); ctx.Err() == nil; {
		deadline := time.Now().Add(connectRetry)
		short, cancel := context.WithDeadline(ctx, deadline)
		r := d.attempt(short)
		cancel()
		if r.err == nil || time.Now().Before(deadline) {
			return r
		}
	}
	return dialResult{err: ctx.Err()}
}

func (d *dialer) attempt(ctx context.Context) dialResult {
	nc, err := d.transport.cfg.Dial(ctx, d.addr.hostPort)
	return dialResult{nc, err}
}

// dialFunc connects to ip:port.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// first connects to one of a host's addresses. It starts them in order, and gives each all the remaining
// time. It returns ECONNREFUSED only if all of them refuse, because an address of the wrong family says
// nothing about the process.
func (dial dialFunc) first(ctx context.Context, ips []netip.Addr, port string) (nc net.Conn, failed error) {
	ctx, cancel := context.WithCancel(ctx)
	results, running := make(chan dialResult), 0
	defer func() {
		cancel()
		for range running {
			if r := <-results; r.err == nil {
				r.conn.Close()
			}
		}
	}()
	for running > 0 || len(ips) > 0 {
		var next <-chan time.Time
		if len(ips) > 0 {
			addr := net.JoinHostPort(ips[0].String(), port)
			go func() {
				nc, err := dial(ctx, "tcp", addr)
				results <- dialResult{nc, err}
			}()
			running++
			next = time.After(min(addressStagger, connectRetry/time.Duration(len(ips)+running)))
			ips = ips[1:]
		}
		select {
		case <-next:
		case r := <-results:
			running--
			if r.err == nil {
				return r.conn, nil
			}
			if failed == nil || errno.Is(failed, syscall.ECONNREFUSED) {
				failed = r.err
			}
		}
	}
	return nil, failed
}
