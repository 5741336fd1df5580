package logging

import (
	"errors"
	"io"
	"log/slog"
	"time"
)

// writeTimeout is how long a line waits for the log's reader.
const writeTimeout = 100 * time.Millisecond

var errStalled = errors.New("the log's reader is stalled")

// nonblocking drops and counts lines while the reader is stalled, such as a collector with a full disk. Otherwise a full
// pipe would block every writer, including the node's timer and the shutdown. A line above 4 KiB may still block, because
// a writable pipe guarantees no more room. The handler serializes calls to Write.
type nonblocking struct {
	io.Writer
	fd     uintptr
	direct *slog.Logger // bypasses this writer
	lost   int
}

func (w *nonblocking) Write(line []byte) (int, error) {
	timeout := writeTimeout
	if w.lost > 0 {
		timeout = 0
	}
	if !writable(w.fd, timeout) {
		w.lost++
		return 0, errStalled
	}
	if w.lost > 0 {
		w.direct.Warn("log lines were dropped because the reader stalled", "event", "log", "lost", w.lost)
		w.lost = 0
	}
	return w.Writer.Write(line)
}
