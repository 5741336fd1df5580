package redisproxy

import (
	"cmp"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/base/socket"
)

// moment is the time of a read, and its number among the reads of all connections.
type moment struct {
	at   time.Time
	read uint64
}

// input is a connection's socket as its reader uses it. Normally a command arrives when it is read. But
// if a read leaves input behind, or the reader waits for room, the socket may have a backlog: its commands
// are older than they seem, and the end of the input may be hidden behind them.
type input struct {
	nc         net.Conn
	raw        syscall.RawConn // nil if nc has none
	reads      *atomic.Uint64  // shared by all connections
	hasBacklog atomic.Bool

	// Owned by the reader.
	backlogSince moment // the earliest arrival of what is being read; zero without a backlog
	readAt       moment // of the last read
	wasDrained   bool   // the last read left nothing in the socket
	hasStalled   bool   // the reader has waited for room since then
}

func (in *input) setBacklog(since moment) {
	in.backlogSince = since
	in.hasBacklog.Store(since != moment{})
}

// stall records that the reader begins to wait for room.
func (in *input) stall() {
	in.hasStalled = true
	in.setBacklog(in.arrival())
}

// arrival returns the earliest moment at which the input that is being parsed can have arrived.
func (in *input) arrival() moment { return cmp.Or(in.backlogSince, in.readAt) }

func (in *input) Read(p []byte) (int, error) {
	if in.wasDrained && in.hasStalled {
		in.setBacklog(in.readAt)
	} else if in.wasDrained {
		in.setBacklog(moment{})
	}
	n, err := in.read(p)
	in.readAt = moment{time.Now(), in.reads.Add(1)}
	in.wasDrained = n < len(p)
	in.hasStalled = false
	if !in.wasDrained {
		in.setBacklog(in.arrival())
	}
	return n, err
}

// read ends the backlog if it finds the socket empty.
func (in *input) read(p []byte) (n int, err error) {
	switch {
	case !in.hasBacklog.Load():
		return in.nc.Read(p)
	case in.raw == nil: // a long read is the only sign
		began := time.Now()
		if n, err = in.nc.Read(p); time.Since(began) >= time.Millisecond {
			in.setBacklog(moment{})
		}
		return n, err
	}
	waitErr := in.raw.Read(func(fd uintptr) bool {
		var isEmpty bool
		if n, isEmpty, err = socket.Read(fd, p); isEmpty {
			in.setBacklog(moment{})
		}
		return !isEmpty
	})
	return n, cmp.Or(waitErr, err)
}
