// Package logging builds the daemon's logger. Every line carries the node's name, role and epoch; repeated messages are
// throttled; and a blocked reader never stalls the node.
package logging

import (
	"io"
	"log/slog"
	"os"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/throttle"
)

// Logger is the root of the daemon's loggers.
type Logger struct {
	root  *slog.Logger
	level slog.LevelVar
	lines lines
}

// New returns a Logger at level info. The format is "text" or "json".
func New(w io.Writer, format, nodeName string) *Logger {
	l := &Logger{}
	handler := func(w io.Writer) slog.Handler {
		if format == "json" {
			return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: &l.level})
		}
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: &l.level})
	}
	if f, ok := w.(*os.File); ok {
		w = &nonblocking{Writer: w, fd: f.Fd(), direct: slog.New(handler(w)).With("node", nodeName, "component", "server")}
	}
	l.lines.limiter = throttle.Limiter{Limit: linesPerWindow, Window: window}
	l.root = slog.New(&limited{handler(w), &l.lines}).With("node", nodeName)
	return l
}

// Component returns the logger for one part of the daemon.
func (l *Logger) Component(name string) *slog.Logger { return l.root.With("component", name) }

// Unthrottled returns a component's handler for lines that must all be written. Its Handle returns an error for a dropped line.
func (l *Logger) Unthrottled(name string) slog.Handler {
	return l.Component(name).Handler().(*limited).Handler
}

// SetLevel sets the level of all components to debug, info, warn or error. Any other name changes nothing.
func (l *Logger) SetLevel(name string) { _ = l.level.UnmarshalText([]byte(name)) }

// ReportRole adds the node's role and epoch to every line. get must not block: lines are also written under locks.
func (l *Logger) ReportRole(get func() (node.Role, locks.Token)) { l.lines.where.Store(&get) }
