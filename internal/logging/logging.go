// Package logging builds the daemon's logger. Every line carries the node's name, role and epoch; repeated messages are
// throttled; unprintable characters are escaped; and a blocked reader never stalls the node.
package logging

import (
	"io"
	"log/slog"
	"os"

	"holdfast/internal/escape"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/throttle"
)

// Logger is the root of the daemon's loggers.
type Logger struct {
	root   *slog.Logger
	level  slog.LevelVar
	shared handlerState
}

// New returns a Logger at level info. The format is "text" or "json".
func New(w io.Writer, format, nodeName string) *Logger {
	l := &Logger{}
	handler := func(w io.Writer) slog.Handler {
		w = escape.Writer{To: w}
		if format == "json" {
			return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: &l.level})
		}
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: &l.level})
	}
	if f, ok := w.(*os.File); ok {
		w = &nonblockingWriter{Writer: w, fd: f.Fd(), directLog: slog.New(handler(w)).With("node", nodeName, "component", "server")}
	}
	l.shared.limiter = throttle.Limiter{Limit: linesPerWindow, Window: throttleWindow}
	l.root = slog.New(&throttlingHandler{handler(w), &l.shared}).With("node", nodeName)
	return l
}

// Component returns the logger for one part of the daemon.
func (l *Logger) Component(name string) *slog.Logger { return l.root.With("component", name) }

// Unthrottled returns a component's handler that bypasses throttling. Its Handle returns an error
// if a line is dropped because the reader has stalled.
func (l *Logger) Unthrottled(name string) slog.Handler {
	return l.Component(name).Handler().(*throttlingHandler).Handler
}

// SetLevel sets the level of all components to debug, info, warn or error. Any other name changes nothing.
func (l *Logger) SetLevel(name string) { _ = l.level.UnmarshalText([]byte(name)) }

// ReportRole adds the node's role and epoch to every line. get must not block: lines are also written under locks.
func (l *Logger) ReportRole(get func() (node.Role, locks.Token)) { l.shared.roleAndEpoch.Store(&get) }
