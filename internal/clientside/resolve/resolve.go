// Package resolve lets the caller of a dialer see how the name lookup goes, and replace it. The two
// communicate through the context, so the signature of a dialer stays that of net.Dialer.DialContext,
// and one that does not know this package is unaffected.
package resolve

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
)

// Lookup is the name lookup of one dial.
type Lookup struct {
	// IP, if not empty, is to be dialled without a lookup.
	IP string

	answered atomic.Bool
}

type contextKey struct{}

// With returns a context that passes l to a dialer.
func With(ctx context.Context, l *Lookup) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// From returns the Lookup that ctx carries, or a new one.
func From(ctx context.Context) *Lookup {
	if l, ok := ctx.Value(contextKey{}).(*Lookup); ok {
		return l
	}
	return new(Lookup)
}

// MarkAnswered records that the dialer has the IP addresses to dial. A dialer that calls it must use
// the system's resolver, honour IP, and return a connection whose RemoteAddr is what it has dialled.
func (l *Lookup) MarkAnswered() { l.answered.Store(true) }

// Answered reports whether MarkAnswered has been called.
func (l *Lookup) Answered() bool { return l.answered.Load() }

// Dial is net.Dialer.DialContext for the Lookup in ctx.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l := From(ctx)
	if _, port, err := net.SplitHostPort(addr); err == nil && l.IP != "" {
		addr = net.JoinHostPort(l.IP, port)
	}
	dialer := net.Dialer{Control: func(_, _ string, _ syscall.RawConn) error { // runs before each connect
		l.MarkAnswered()
		return nil
	}}
	return dialer.DialContext(ctx, network, addr)
}
