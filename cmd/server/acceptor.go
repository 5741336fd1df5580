package main

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"holdfast/internal/node"
)

const (
	// switchoverAfter is how long accepts may fail before the node switches over: longer than a burst of connections, and
	// shorter than clients keep trying.
	switchoverAfter = 5 * time.Second

	// A shortage is probed every probeEvery, and is over after recoverAfter without a failure. One successful accept proves
	// nothing: it may have taken the descriptor of a client that just left.
	probeEvery   = 500 * time.Millisecond
	recoverAfter = 2 * time.Second
)

// acceptor is a listener that survives running out of file descriptors. It closes new connections at once, which would
// otherwise hang in the kernel's backlog, and asks for a switchover if the shortage lasts. Established connections,
// including the peer links, are unaffected.
type acceptor struct {
	deadlineListener
	spare *spareDescriptor
	port  string
	node  interface{ HandoffUnreachable() node.HandoffResult }
	log   *slog.Logger

	// Owned by the accepting goroutine; zero outside a shortage.
	first, last time.Time // failures
	asked       time.Time // the latest request for a switchover
}

type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Accept returns the next connection. Every error but net.ErrClosed is temporary.
func (a *acceptor) Accept() (net.Conn, error) {
	for {
		a.watchShortage()
		nc, err := a.deadlineListener.Accept()
		switch {
		case err == nil && a.spare.hold():
			return nc, nil
		case err == nil: // it took the spare's place
			_ = nc.Close()
			a.failed(syscall.EMFILE)
		case errors.Is(err, os.ErrDeadlineExceeded):
			a.spare.hold() // so that the next accept fails again if the shortage lasts
		case errors.Is(err, net.ErrClosed):
			a.spare.release()
			return nil, err
		default:
			a.failed(err)
			if !outOfDescriptors(err) || !a.spare.release() {
				return nil, temporaryError{err}
			}
		}
	}
}

// watchShortage schedules the next probe, or ends the shortage. Accept reports a listener on which SetDeadline fails.
func (a *acceptor) watchShortage() {
	switch {
	case a.first.IsZero():
	case time.Since(a.last) < recoverAfter:
		_ = a.SetDeadline(time.Now().Add(probeEvery))
	default:
		if !a.asked.IsZero() {
			a.log.Info("connections can be accepted again", "event", "accept", "port", a.port)
		}
		a.first, a.last, a.asked = time.Time{}, time.Time{}, time.Time{}
		_ = a.SetDeadline(time.Time{})
	}
}

// failed asks for a switchover once per switchoverAfter, for as long as the shortage lasts.
func (a *acceptor) failed(err error) {
	a.last = time.Now()
	if a.first.IsZero() {
		a.first = a.last
	}
	if time.Since(a.first) < switchoverAfter || time.Since(a.asked) < switchoverAfter {
		return
	}
	a.asked = a.last
	outcome := "no other node is in sync: serving established connections only"
	switch a.node.HandoffUnreachable() {
	case node.HandoffBegun:
		outcome = "the service goes to another node; there is no failback until this node restarts or an operator switches back"
	case node.HandoffNotActive:
		outcome = "another node is active"
	case node.HandoffInProgress:
		outcome = "a switchover is already in progress"
	}
	a.log.Error("no connection can be accepted: if out of file descriptors, raise ulimit -n or lower HOLDFAST_MAX_CONNECTIONS",
		"event", "accept", "port", a.port, "for", time.Since(a.first).Round(time.Second).String(), "err", err, "outcome", outcome)
}

// spareDescriptor reserves the descriptor that it takes to accept a connection in order to close it. Both ports share
// one, because either may get it once it is released.
type spareDescriptor struct {
	mu   sync.Mutex
	file *os.File
}

// hold reserves the descriptor. It returns false if none is left.
func (s *spareDescriptor) hold() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.file == nil {
		s.file, err = os.Open(os.DevNull)
	}
	return !outOfDescriptors(err)
}

// release frees the descriptor, and reports whether it was reserved.
func (s *spareDescriptor) release() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	file := s.file
	s.file = nil
	return file != nil && file.Close() == nil
}

func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// temporaryError makes net/http accept again after a pause.
type temporaryError struct{ error }

func (temporaryError) Timeout() bool   { return false }
func (temporaryError) Temporary() bool { return true }
func (e temporaryError) Unwrap() error { return e.error }
