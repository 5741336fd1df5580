package link

import (
	"context"
	"syscall"
	"time"

	"holdfast/internal/base/errno"
)

const (
	verifyInterval    = 5 * time.Second
	minVerifyRetry    = 10 * time.Millisecond // doubles up to verifyInterval
	wrongAddressDelay = time.Second           // a dying peer closes its port and its link within that time
)

// verifyAddress checks, until ctx is done, that the listed address leads to the process at the other end
// of c. Otherwise a refused connection there would be mistaken for its death.
func (d *dialer) verifyAddress(ctx context.Context, c *conn) {
	var err error
	if !c.dialled {
		err = d.checkAddress(ctx, c, true)
	}
	proved := false
	workedAt, retry := c.openedAt, minVerifyRetry
	for ctx.Err() == nil {
		switch {
		case err == nil:
			c.verified.Store(true)
			d.wrongAddress.Store(false)
			fallthrough
		case c.verified.Load() && !errno.Is(err, syscall.ECONNREFUSED): // it may be due to load, and is never taken for a death
			sleep(ctx, verifyInterval, nil)
			proved = true
			workedAt, retry = time.Now(), minVerifyRetry
		default:
			if time.Since(workedAt) >= wrongAddressDelay {
				d.reportWrongAddress(c, err)
			}
			sleep(ctx, retry, nil)
			retry = min(2*retry, verifyInterval)
		}
		if ctx.Err() == nil {
			err = d.checkAddress(ctx, c, !proved)
		}
	}
}

func (d *dialer) reportWrongAddress(c *conn, err error) {
	c.verified.Store(false)
	if !d.wrongAddress.Swap(true) {
		d.transport.log.Warn("peer not reached at its address in the peers list, although it has a link",
			"event", "peer-not-reached", "peer", d.peerName, "remote", d.addr.hostPort, "err", err)
	}
}

// checkAddress connects to the listed address. Only the dialer of c can prove that it has the link.
func (d *dialer) checkAddress(ctx context.Context, c *conn, needsProof bool) error {
	dialCtx, cancel := context.WithTimeout(ctx, d.transport.cfg.Timeout)
	defer cancel()
	nc, err := d.transport.cfg.Dial(dialCtx, d.addr.hostPort)
	if err != nil {
		return err
	}
	defer nc.Close()
	if !needsProof {
		return nil
	}
	ctx, cancel = context.WithTimeout(ctx, 2*d.transport.cfg.Timeout) // for TLS and the request
	defer cancel()
	return d.askForLink(ctx, nc, c.tag)
}

// WrongAddresses returns the peers that had a link, but were not reached at their listed address. It
// takes no lock.
func (t *Transport) WrongAddresses() (names []string) {
	for _, d := range t.dialers {
		if d != nil && d.wrongAddress.Load() {
			names = append(names, d.peerName)
		}
	}
	return names
}
