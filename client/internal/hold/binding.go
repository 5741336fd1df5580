package hold

import "time"

// Binding is what the client knows about a connection that has confirmed bound locks.
//
// The server starts a bound grant's grace period when the last connection that carried it ends,
// which the client may not see: a proxy can close one side only. But any response on such a
// connection proves that it was open when the request was sent. From that send time the locks count
// as held for a window.
type Binding[T Instant] struct {
	OpenAt T // send time of the last answered request
	Window time.Duration
	Closed bool // OpenAt no longer advances
}

// Window returns 4/5 of a node's grace period. A grace period below a second would lose locks to
// ordinary delays, so it counts as one second.
func Window(grace time.Duration) time.Duration { return max(grace, time.Second) / 5 * 4 }

// PingAt returns when an idle connection needs a ping.
func (b Binding[T]) PingAt() T { return b.OpenAt + T(b.Window/4) }

// Expired reports whether the locks have lost their connection for too long. While it seems open,
// only a Watch ends them.
func (b Binding[T]) Expired(now T) bool { return b.Closed && now >= b.OpenAt+T(b.Window) }

// Replaces reports whether a lock that b has confirmed should move from old to b. A long-delayed
// response must not take it from a healthy connection.
func (b Binding[T]) Replaces(old Binding[T]) bool { return old.Closed || b.PingAt() >= old.OpenAt }

// Watch keeps a Binding alive. It pings after a quarter of the window and closes the connection after
// half, which leaves the other half to reattach.
type Watch[T Instant] struct {
	pingedAt  T
	resumedAt T // when a check last came late
}

// Action is what a Watch asks for.
type Action uint8

// The actions of a Watch.
const (
	None       Action = iota
	Ping              // the connection is idle
	Disconnect        // it does not respond
	Redial            // the usual reconnect delay would leave no time to reattach the locks
	Lose              // the locks no longer count as held
)

// Check makes the check that was due at due, and returns the time of the next; 0 = none.
func (w *Watch[T]) Check(b Binding[T], due, now T) (action Action, again T) {
	window := T(b.Window)
	end := b.OpenAt + window
	if !b.Closed {
		// If this process was paused, the node had no chance to respond. Ping it once more.
		if now-due > window/8 && w.resumedAt <= b.OpenAt {
			w.resumedAt, w.pingedAt = now, now
			action = Ping
		}
		end = max(end, w.resumedAt+window/4)
	}
	switch {
	case now >= end:
		return Lose, 0
	case b.Closed:
		return Redial, min(now+window/8, end)
	case w.pingedAt > b.OpenAt:
	case now < b.PingAt():
		return action, b.PingAt()
	default:
		w.pingedAt, action = now, Ping
	}
	if timeout := max(w.pingedAt+window/4, b.OpenAt+window/2); now < timeout {
		return action, min(timeout, end)
	}
	return Disconnect, min(now+window/8, end)
}
