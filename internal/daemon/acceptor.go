package daemon

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"holdfast/internal/base/errno"
	"holdfast/internal/node"
)

const (
	// switchoverAfter is how long accepts may fail before the node switches over: longer than a burst of connections, and
	// shorter than clients keep trying.
	switchoverAfter = 5 * time.Second

	// During a descriptor shortage, Accept retries every shortageProbeInterval. The shortage ends
	// after shortageRecoveryTime without a failure. One successful accept proves nothing: it may
	// have taken the descriptor of a client that just left.
	shortageProbeInterval = 500 * time.Millisecond
	shortageRecoveryTime  = 2 * time.Second

	adviceDescriptors = "if out of file descriptors, raise ulimit -n or lower HOLDFAST_MAX_CONNECTIONS"
)

// acceptor is a listener that survives running out of file descriptors. It then closes new
// connections immediately, because they would otherwise hang in the kernel's backlog, and requests
// a switchover if the shortage lasts. Established connections, including the peer links, are
// unaffected.
type acceptor struct {
	deadlineListener
	spare    *spareDescriptor
	portName string
	node     interface{ SwitchoverUnreachable() node.SwitchoverResult }
	log      *slog.Logger

	// Owned by the accepting goroutine. All are zero unless descriptors are short.
	firstFailureAt, lastFailureAt time.Time
	lastSwitchoverAt              time.Time
}

type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Accept returns the next connection. Every error but net.ErrClosed is temporary.
func (a *acceptor) Accept() (net.Conn, error) {
	for {
		a.updateShortage()
		nc, err := a.deadlineListener.Accept()
		switch {
		case err == nil && a.spare.reserve():
			return nc, nil
		case err == nil: // the connection used up the spare descriptor
			_ = nc.Close()
			a.recordFailure(syscall.EMFILE)
		case errors.Is(err, os.ErrDeadlineExceeded):
			a.spare.reserve() // retake the spare, so that the next accept fails if the shortage lasts
		case errors.Is(err, net.ErrClosed):
			a.spare.release()
			return nil, err
		default:
			a.recordFailure(err)
			if !isOutOfDescriptors(err) || !a.spare.release() {
				return nil, temporaryError{err}
			}
		}
	}
}

// updateShortage schedules the next probe, or ends the shortage. It ignores errors from
// SetDeadline, because Accept reports a broken listener.
func (a *acceptor) updateShortage() {
	switch {
	case a.firstFailureAt.IsZero():
	case time.Since(a.lastFailureAt) < shortageRecoveryTime:
		_ = a.SetDeadline(time.Now().Add(shortageProbeInterval))
	default:
		a.log.Info("connections can be accepted again", "event", "accept", "port", a.portName)
		a.firstFailureAt = time.Time{}
		a.lastFailureAt = time.Time{}
		a.lastSwitchoverAt = time.Time{}
		_ = a.SetDeadline(time.Time{})
	}
}

// recordFailure records a failed accept. It logs the first of a shortage, and requests a switchover
// once per switchoverAfter for as long as the shortage lasts.
func (a *acceptor) recordFailure(err error) {
	a.lastFailureAt = time.Now()
	if a.firstFailureAt.IsZero() {
		a.firstFailureAt = a.lastFailureAt
		a.log.Warn("new connections are being dropped: "+adviceDescriptors, "event", "accept", "port", a.portName, "err", err)
	}
	if time.Since(a.firstFailureAt) < switchoverAfter || time.Since(a.lastSwitchoverAt) < switchoverAfter {
		return
	}
	a.lastSwitchoverAt = a.lastFailureAt
	outcome := "no other node is in sync: serving established connections only"
	switch a.node.SwitchoverUnreachable() {
	case node.SwitchoverBegun:
		outcome = "the service goes to another node; there is no failback until this node restarts or an operator switches back"
	case node.SwitchoverNotActive:
		outcome = "another node is active"
	case node.SwitchoverInProgress:
		outcome = "a switchover is already in progress"
	}
	a.log.Error("no connection can be accepted: "+adviceDescriptors,
		"event", "accept", "port", a.portName, "for", time.Since(a.firstFailureAt).Round(time.Second).String(), "err", err, "outcome", outcome)
}

// spareDescriptor reserves one file descriptor, so that a connection can still be accepted and
// closed when none is left. Both ports share the spare, because either may get it once it is
// released.
type spareDescriptor struct {
	mu   sync.Mutex
	file *os.File
}

// reserve opens the spare descriptor unless it is open. It returns false if no descriptor is left.
func (s *spareDescriptor) reserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.file == nil {
		s.file, err = os.Open(os.DevNull)
	}
	return !isOutOfDescriptors(err)
}

// release frees the descriptor, and reports whether it was reserved.
func (s *spareDescriptor) release() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	file := s.file
	s.file = nil
	return file != nil && file.Close() == nil
}

func isOutOfDescriptors(err error) bool {
	return errno.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// temporaryError marks an accept error as temporary, so that net/http retries after a pause.
type temporaryError struct{ error }

func (temporaryError) Timeout() bool   { return false }
func (temporaryError) Temporary() bool { return true }
func (e temporaryError) Unwrap() error { return e.error }
