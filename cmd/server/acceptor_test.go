package main

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// noRoom is a listener that fails as one does for want of file descriptors.
type noRoom struct {
	net.Listener
	err error
}

func (l *noRoom) Accept() (net.Conn, error) {
	if l.err != nil {
		return nil, &net.OpError{Op: "accept", Err: l.err}
	}
	near, far := net.Pipe()
	far.Close()
	return near, nil
}

func (l *noRoom) SetDeadline(time.Time) error { return nil }

type asked struct{ times int }

func (a *asked) HandoffUnreachable() node.HandoffResult {
	a.times++
	return node.HandoffNotSynced
}

// temporary is what net/http asks an error for, deprecated or not.
type temporary interface {
	error
	Temporary() bool
}

// Who can't accept for long hands over, again and again while nobody can take over; a short while is no reason.
func TestAcceptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ln, of := &noRoom{err: syscall.EMFILE}, &asked{}
		a := &acceptor{deadlineListener: ln, spare: &spareDescriptor{}, port: "native", node: of, log: slog.New(slog.NewTextHandler(&log, nil))}
		try := func(d time.Duration) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				nc, err := a.Accept()
				if ln.err == nil && err == nil {
					nc.Close()
					continue
				}
				if again, ok := errors.AsType[temporary](err); !ok || !again.Temporary() || !errors.Is(err, ln.err) {
					t.Fatalf("net/http would end with %v", err)
				}
			}
		}
		try(5 * time.Second)
		ln.err = nil
		try(recoverAfter)
		if of.times != 0 || log.Len() > 0 {
			t.Errorf("asked %d times after a short while; log:\n%s", of.times, log.String())
		}
		ln.err = syscall.ENOBUFS // of which net/http thinks that it is for good
		try(3 * time.Second)
		ln.err = nil
		if nc, err := a.Accept(); err == nil { // a single success does not end the shortage
			nc.Close()
		}
		ln.err = syscall.ENOBUFS
		try(8 * time.Second)
		if of.times != 2 {
			t.Errorf("asked %d times in 11 s", of.times)
		}
		ln.err = nil
		try(recoverAfter)
		if !strings.Contains(log.String(), "no other node is in sync") || !strings.Contains(log.String(), "can be accepted again") {
			t.Errorf("log:\n%s", log.String())
		}
	})
}
