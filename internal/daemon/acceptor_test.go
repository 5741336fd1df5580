package daemon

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

// failingListener is a listener whose Accept fails with err, unless err is nil.
type failingListener struct {
	net.Listener
	err error
}

func (l *failingListener) Accept() (net.Conn, error) {
	if l.err != nil {
		return nil, &net.OpError{Op: "accept", Err: l.err}
	}
	near, far := net.Pipe()
	far.Close()
	return near, nil
}

func (l *failingListener) SetDeadline(time.Time) error { return nil }

type switchoverCounter struct{ requests int }

func (c *switchoverCounter) SwitchoverUnreachable() node.SwitchoverResult {
	c.requests++
	return node.SwitchoverNotSynced
}

// temporaryReporter has the deprecated Temporary method, which net/http still checks on accept
// errors.
type temporaryReporter interface {
	error
	Temporary() bool
}

// A node that cannot accept connections for long requests a switchover, repeatedly while no other
// node can take over. A short shortage causes none.
func TestAcceptorRequestsSwitchoverInLongShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ln, counter := &failingListener{err: syscall.EMFILE}, &switchoverCounter{}
		a := &acceptor{deadlineListener: ln, spare: &spareDescriptor{}, portName: "native", node: counter, log: slog.New(slog.NewTextHandler(&log, nil))}
		acceptFor := func(d time.Duration) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				nc, err := a.Accept()
				if ln.err == nil && err == nil {
					nc.Close()
					continue
				}
				if again, ok := errors.AsType[temporaryReporter](err); !ok || !again.Temporary() || !errors.Is(err, ln.err) {
					t.Fatalf("net/http would end with %v", err)
				}
			}
		}
		acceptFor(time.Second)
		if !strings.Contains(log.String(), "too many open files") {
			t.Errorf("the first failure is not logged:\n%s", log.String())
		}
		acceptFor(4 * time.Second)
		ln.err = nil
		acceptFor(shortageRecoveryTime)
		if counter.requests != 0 || strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), "can be accepted again") {
			t.Errorf("asked %d times after a short while; log:\n%s", counter.requests, log.String())
		}
		log.Reset()
		ln.err = syscall.ENOBUFS // net/http would treat this error as permanent
		acceptFor(3 * time.Second)
		ln.err = nil
		if nc, err := a.Accept(); err == nil { // a single success does not end the shortage
			nc.Close()
		}
		ln.err = syscall.ENOBUFS
		acceptFor(8 * time.Second)
		if counter.requests != 2 {
			t.Errorf("asked %d times in 11 s", counter.requests)
		}
		ln.err = nil
		acceptFor(shortageRecoveryTime)
		if !strings.Contains(log.String(), "no other node is in sync") || !strings.Contains(log.String(), "can be accepted again") {
			t.Errorf("log:\n%s", log.String())
		}
	})
}
