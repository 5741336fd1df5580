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

// nonblockingWriter drops and counts lines while the reader is stalled, such as a collector with a
// full disk. Otherwise a full pipe would block every goroutine that logs, including the node's
// timer and the shutdown. A line above 4 KiB may still block, because a writable pipe guarantees no
// more room. The handler serializes calls to Write.
type nonblockingWriter struct {
	io.Writer
	fd           uintptr
	directLog    *slog.Logger // logs to the underlying writer, bypassing this one
	droppedLines int
}

func (w *nonblockingWriter) Write(line []byte) (int, error) {
	timeout := writeTimeout
	if w.droppedLines > 0 {
		timeout = 0
	}
	if !awaitWritable(w.fd, timeout) {
		w.droppedLines++
		return 0, errStalled
	}
	if w.droppedLines > 0 {
		w.directLog.Warn("log lines were dropped because the reader stalled", "event", "log", "lost", w.droppedLines)
		w.droppedLines = 0
	}
	return w.Writer.Write(line)
}
