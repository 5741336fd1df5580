package client

import (
	"fmt"
	"runtime"
	"time"
)

// How requests reach the socket. Whoever finds nobody writing takes it on, and
// lets other callers run before it does: those that were answered by the same
// read have their next requests ready, and one write of many is much cheaper
// than many writes. A caller writes once, without blocking. What the socket did
// not take, and what has been queued meanwhile, is left to the connection's
// writer goroutine, so that no caller writes for others for ever. It does all
// the writing where a socket can only be written to by blocking (TLS, custom
// dialers), and sends the pings.

// gatherBytes is how much is written at once although more may come: the server
// is to have something to do meanwhile.
const gatherBytes = 16 << 10

// writeChunkBytes is what must be taken within one ping timeout.
const writeChunkBytes = 64 << 10

// unlockAndWrite gives up the mutex and sees to it that out gets written, with
// what other callers are about to add.
func (n *conn) unlockAndWrite() {
	alone := n.table.pending() <= 1
	if n.unlockToWrite() {
		if !alone {
			n.gather()
		}
		n.writeInline()
	}
}

// unlockAndWriteNow is for who has much to write already.
func (n *conn) unlockAndWriteNow() {
	if n.unlockToWrite() {
		n.writeInline()
	}
}

// unlockToWrite gives up the mutex. It returns true if it is now the caller who
// has to write.
func (n *conn) unlockToWrite() bool {
	if n.why != nil || n.writing {
		n.mu.Unlock()
		return false
	}
	n.writing = true
	n.mu.Unlock()
	if n.quick == nil {
		n.wake <- struct{}{} // never blocks: only who set writing sends, once
		return false
	}
	return true
}

// gather lets other callers run as long as they add requests.
func (n *conn) gather() {
	for seen := 0; ; {
		n.mu.Lock()
		queued := len(n.out)
		n.mu.Unlock()
		if queued == seen || queued >= gatherBytes {
			return
		}
		seen = queued
		runtime.Gosched()
	}
}

// take returns all that is queued, or nil and no longer writing.
func (n *conn) take() []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.out) == 0 || n.why != nil {
		n.writing = false
		return nil
	}
	b := n.out
	n.out, n.spare = n.spare[:0], nil
	return b
}

// writeInline writes what the socket takes now.
func (n *conn) writeInline() {
	b := n.take()
	if b == nil {
		return
	}
	k, err := n.quick.WriteNow(b)
	if err != nil {
		n.close(fmt.Errorf("write: %w", err))
	}
	if n.rest = b[k:]; len(n.rest) == 0 {
		n.keep(b)
		if n.idle() {
			return
		}
	}
	n.wake <- struct{}{}
}

// idle ends the writing if nothing is queued.
func (n *conn) idle() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.writing = len(n.out) > 0
	return !n.writing
}

// keep keeps b for the next requests, unless a burst has made it large.
func (n *conn) keep(b []byte) {
	if cap(b) <= 4*writeChunkBytes {
		n.spare = b
	}
}

// writeQueued writes until nothing is queued, as long as it takes.
func (n *conn) writeQueued() {
	b := n.rest
	n.rest = nil
	for {
		if len(b) == 0 {
			n.gather()
			if b = n.take(); b == nil {
				return
			}
		}
		if err := n.writeAll(b); err != nil {
			n.close(fmt.Errorf("write: %w", err)) // and take ends the writing
		}
		n.keep(b)
		b = nil
	}
}

func (n *conn) writeAll(b []byte) error {
	if n.quick != nil { // most often that is all, and needs no deadline
		k, err := n.quick.WriteNow(b)
		if err != nil || k == len(b) {
			return err
		}
		b = b[k:]
	}
	defer n.nc.SetWriteDeadline(time.Time{})
	for len(b) > 0 {
		if err := n.nc.SetWriteDeadline(time.Now().Add(n.c.cfg.pingTimeout)); err != nil {
			return err
		}
		k, err := n.nc.Write(b[:min(len(b), writeChunkBytes)])
		if err != nil {
			return err
		}
		b = b[k:]
	}
	return nil
}

// write is the writer goroutine. It ends when the reader has.
func (n *conn) write() {
	timer := time.NewTimer(n.keepalive())
	defer timer.Stop()
	for {
		select {
		case <-n.wake:
			n.writeQueued()
		case <-timer.C:
			timer.Reset(n.keepalive())
		case <-n.rearm:
			timer.Reset(n.keepalive())
		case <-n.gone:
			return
		}
	}
}
