package link

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/netip"
	"slices"
)

var errLinkLost = errors.New("the link to the peer is lost")

// Throttle returns a writer for a large transfer on another connection to the peer at remote. It passes
// data to w no faster than that link's heartbeats allow. If no link comes from that address, as behind
// a proxy, it heeds all links. A write fails once those have closed, or ctx is done.
func (t *Transport) Throttle(ctx context.Context, remote netip.Addr, w io.Writer) io.Writer {
	t.mu.Lock()
	defer t.mu.Unlock()
	links := slices.Collect(maps.Values(t.links))
	isOther := func(c *conn) bool { return c.remoteIP() != remote.Unmap() }
	if matching := slices.DeleteFunc(slices.Clone(links), isOther); len(matching) > 0 {
		links = matching
	}
	if len(links) == 0 {
		return w
	}
	return &throttledWriter{ctx, links, w}
}

type throttledWriter struct {
	ctx   context.Context
	links []*conn
	dst   io.Writer
}

func (w *throttledWriter) Write(p []byte) (n int, err error) {
	for part := range slices.Chunk(p, sentFragmentBytes) {
		w.links = slices.DeleteFunc(w.links, func(c *conn) bool { return !c.awaitSideWindow(w.ctx, len(part)) })
		if len(w.links) == 0 {
			return n, errors.Join(w.ctx.Err(), errLinkLost)
		}
		written, err := w.dst.Write(part)
		n += written
		if err != nil {
			return n, err
		}
		for _, c := range w.links {
			c.outbox.wakeWriter() // a probe may be due
		}
	}
	return n, nil
}

// awaitSideWindow waits until n more bytes may be sent beside the link. It returns false if the link
// closes or ctx ends first. The owner closes a link whose echoes stop.
func (c *conn) awaitSideWindow(ctx context.Context, n int) bool {
	for !c.removed.Load() {
		retry := c.flow.admit(sideTraffic, n)
		if retry == nil {
			return true
		}
		select {
		case <-retry:
		case <-c.writerDone:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return false
}
