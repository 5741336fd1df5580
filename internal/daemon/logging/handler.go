package logging

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"holdfast/internal/base/throttle"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

const (
	linesPerWindow = 20
	throttleWindow = 10 * time.Second
)

// throttlingHandler writes at most linesPerWindow lines with the same level and message per
// throttleWindow, so that no client can fill the disk. The next line that it writes has the number
// of skipped ones. Debug lines are not throttled, because debug level must show every grant.
type throttlingHandler struct {
	slog.Handler
	debug  slog.Handler  // does not queue lines for a stalled reader: nothing limits their rate
	shared *handlerState // shared by all derived handlers
}

// withRoleAndEpoch adds the node's role and epoch to a record, unless it already has those
// attributes.
func (s *handlerState) withRoleAndEpoch(r slog.Record) slog.Record {
	get := s.roleAndEpoch.Load()
	if get == nil {
		return r
	}
	present := map[string]bool{}
	r.Attrs(func(a slog.Attr) bool {
		present[a.Key] = true
		return true
	})
	r = r.Clone()
	role, epoch := (*get)()
	if !present["role"] {
		r.AddAttrs(slog.String("role", role.String()))
	}
	if !present["epoch"] {
		r.AddAttrs(slog.Uint64("epoch", uint64(epoch)))
	}
	return r
}

func (h *throttlingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return h.debug.Handle(ctx, h.shared.withRoleAndEpoch(r))
	}
	if !isRoleChange(r) {
		skipped, pass := h.shared.limiter.Allow(r.Level.String()+r.Message, r.Time)
		if !pass {
			return nil
		}
		if skipped > 0 {
			r = r.Clone()
			r.AddAttrs(slog.Int("skipped", skipped))
		}
	}
	return h.Handler.Handle(ctx, h.shared.withRoleAndEpoch(r))
}

// isRoleChange reports whether r logs a role change. Those are never throttled: they show which
// node is active, and clients cannot trigger them.
func isRoleChange(r slog.Record) (is bool) {
	r.Attrs(func(a slog.Attr) bool {
		is = a.Key == "event" && a.Value.String() == "role"
		return !is
	})
	return is
}

func (h *throttlingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &throttlingHandler{h.Handler.WithAttrs(attrs), h.debug.WithAttrs(attrs), h.shared}
}

func (h *throttlingHandler) WithGroup(name string) slog.Handler {
	return &throttlingHandler{h.Handler.WithGroup(name), h.debug.WithGroup(name), h.shared}
}

type handlerState struct {
	roleAndEpoch atomic.Pointer[func() (node.Role, locks.Token)] // nil until the node exists
	limiter      throttle.Limiter
}
