package redisproxy

import (
	"net"
	"sync/atomic"
	"time"
)

// idleRead is how long a read must take to show that the socket was empty.
const idleRead = time.Millisecond

// moment is a point in time, and in the order of all commands.
type moment struct {
	at       time.Time
	afterSeq uint64 // the last command that had arrived
}

func (m moment) isZero() bool { return m.at.IsZero() }

// input is a connection's socket as its reader uses it. Normally a command arrives when it is read. But
// while the reader waits for room, a backlog builds up in the socket: its commands are older than they
// seem, and the end of the input may be hidden behind them.
type input struct {
	nc         net.Conn
	hasBacklog atomic.Bool

	// Owned by the reader.
	backlogSince moment // the earliest arrival of what is being read; zero without a backlog
	stalledAt    moment // the first wait for room since the last read; zero if there was none
	wasDrained   bool   // the last read left nothing in the socket
}

// stall records that the reader begins to wait for room.
func (in *input) stall(now moment) {
	if in.stalledAt.isZero() {
		in.stalledAt = now
	}
	if in.backlogSince.isZero() {
		in.backlogSince = now
		in.hasBacklog.Store(true)
	}
}

func (in *input) Read(p []byte) (int, error) {
	if in.backlogSince.isZero() {
		n, err := in.nc.Read(p)
		in.wasDrained = n < len(p)
		return n, err
	}
	began := time.Now()
	n, err := in.nc.Read(p)
	switch {
	case err != nil:
	case time.Since(began) >= idleRead:
		in.backlogSince = moment{}
	case in.wasDrained:
		in.backlogSince = in.stalledAt
	}
	in.stalledAt, in.wasDrained = moment{}, n < len(p)
	in.hasBacklog.Store(!in.backlogSince.isZero())
	return n, err
}
