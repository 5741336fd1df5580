package logging

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/throttle"
)

const (
	linesPerWindow = 20
	window         = 10 * time.Second
)

// limited passes on at most linesPerWindow lines with the same level and message in each window and counts the others, so that no
// client can fill the disk. The next line that passes tells how many did not. Debug is not limited: who asks for
// every grant gets every grant.
type limited struct {
	slog.Handler
	lines *lines // shared by all loggers derived from one
}

// place adds the role and the epoch of the node to a line that does not tell them itself.
func (l *limited) place(r slog.Record) slog.Record {
	where := l.lines.where.Load()
	if where == nil {
		return r
	}
	named := map[string]bool{}
	r.Attrs(func(a slog.Attr) bool {
		named[a.Key] = true
		return true
	})
	r = r.Clone()
	role, epoch := (*where)()
	if !named["role"] {
		r.AddAttrs(slog.String("role", role.String()))
	}
	if !named["epoch"] {
		r.AddAttrs(slog.Uint64("epoch", uint64(epoch)))
	}
	return r
}

func (l *limited) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelInfo && !isRoleChange(r) {
		skipped, pass := l.lines.limiter.Allow(r.Level.String()+r.Message, r.Time)
		if !pass {
			return nil
		}
		if skipped > 0 {
			r = r.Clone()
			r.AddAttrs(slog.Int("skipped", skipped))
		}
	}
	return l.Handler.Handle(ctx, l.place(r))
}

// isRoleChange says whether a line tells of a change of role. Each of those is told: they say where the locks are, and no
// client can bring them about.
func isRoleChange(r slog.Record) (is bool) {
	r.Attrs(func(a slog.Attr) bool {
		is = a.Key == "event" && a.Value.String() == "role"
		return !is
	})
	return is
}

func (l *limited) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &limited{l.Handler.WithAttrs(attrs), l.lines}
}

func (l *limited) WithGroup(name string) slog.Handler {
	return &limited{l.Handler.WithGroup(name), l.lines}
}

type lines struct {
	where   atomic.Pointer[func() (node.Role, locks.Token)] // nil: there is no node yet
	limiter throttle.Limiter
}
