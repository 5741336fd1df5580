package hold

import (
	"testing"
	"time"
)

// Three moves use any of three connections. A drop ends the move's connection at both sides.
func TestLockIsOnAWatchedConnectionOrDetached(t *testing.T) {
	for i := range 27 {
		conns := [3]int{i % 3, i / 3 % 3, i / 9}
		eachHistory(func(history []event) {
			m, server := AttachedTo(0), 0
			var moves [3]Move
			var closed [3]bool
			for _, e := range history {
				switch c := conns[e.request]; {
				case closed[c]:
					return
				case e.kind == send:
					moves[e.request] = m.Begin(c)
				case e.kind == execute:
					server = c
				case e.kind == answer:
					m.Confirm(moves[e.request], c, true)
				case e.kind == drop:
					closed[c] = true
					m.ConnEnded(c)
				}
			}
			if !m.Detached() && (closed[server] || !m.MayBeOn(server)) {
				t.Fatalf("connections %v after %v: the lock is on %d, but the client has %+v", conns, history, server, m)
			}
		})
	}
}

// At any tick the server may see the connection end, the client may see it, a ping may arrive, and
// its response may. The locks are lost before the grace period ends, but never on a prompt connection.
func TestBindingEndsWithinTheGracePeriod(t *testing.T) {
	const grace, tick = 5 * time.Second, 250 * time.Millisecond
	type world struct {
		binding    Binding[instant]
		watch      Watch[instant]
		now, due   instant
		ping, pong instant // send time of the ping in flight in each direction; 0 = none
		cutAt      instant // when the server saw the end; 0 = not yet
		faulty     bool
	}
	seen := map[world]bool{}
	var explore func(w world)
	explore = func(w world) {
		if seen[w] || w.now > 3*grace {
			return
		}
		seen[w] = true
		if w.now >= w.due {
			var action Action
			action, w.due = w.watch.Check(w.binding, w.due, w.now)
			switch {
			case action == Ping:
				w.ping = w.now
			case action != None && !w.faulty:
				t.Fatalf("action %d on a healthy connection: %+v", action, w)
			case action == Disconnect:
				w.binding.Closed = true
			case action == Lose:
				return
			}
		}
		if w.binding.Expired(w.now) || (w.cutAt != 0 && w.now >= w.cutAt+grace) {
			t.Fatalf("the locks still count as held: %+v", w)
		}
		branch := func(possible bool, event func(w *world)) {
			if possible {
				next := w
				event(&next)
				explore(next)
			}
		}
		branch(true, func(w *world) { w.now, w.faulty = w.now+tick, w.faulty || w.ping != 0 || w.pong != 0 })
		branch(w.cutAt == 0, func(w *world) { w.cutAt, w.faulty = w.now, true })
		branch(!w.binding.Closed, func(w *world) { w.binding.Closed, w.faulty = true, true })
		branch(w.ping != 0 && w.cutAt == 0, func(w *world) { w.ping, w.pong = 0, w.ping })
		branch(w.pong != 0 && !w.binding.Closed, func(w *world) { w.binding.OpenAt, w.pong = w.pong, 0 })
	}
	b := Binding[instant]{OpenAt: tick, Window: Window(grace)}
	explore(world{binding: b, now: tick, due: b.PingAt()})
	t.Log(len(seen), "states")
}

func TestBindingLimits(t *testing.T) {
	for grace, want := range map[time.Duration]time.Duration{0: 800 * time.Millisecond, 10 * time.Second: 8 * time.Second} {
		if got := Window(grace); got != want {
			t.Errorf("the window of %v is %v, want %v", grace, got, want)
		}
	}
	open, closed := Binding[instant]{OpenAt: 100, Window: 80}, Binding[instant]{OpenAt: 100, Window: 80, Closed: true}
	for claim, holds := range map[string]bool{
		"a closed binding expires with its window":       !closed.Expired(179) && closed.Expired(180),
		"an open one does not expire":                    !open.Expired(1000),
		"a response may be a quarter of the window late": open.Replaces(Binding[instant]{OpenAt: 120}) && !open.Replaces(Binding[instant]{OpenAt: 121}),
		"any response replaces a closed binding":         open.Replaces(Binding[instant]{OpenAt: 1000, Closed: true}),
	} {
		if !holds {
			t.Errorf("not true: %s", claim)
		}
	}
}

func TestWatchAfterAPause(t *testing.T) {
	type check struct {
		now, openAt instant
		closed      bool
		action      Action
		again       instant
	}
	for name, checks := range map[string][]check{
		"no pause":                       {{120, 100, false, Ping, 140}, {140, 100, false, Disconnect, 150}, {150, 100, true, Redial, 160}, {175, 100, true, Redial, 180}},
		"a short delay is no pause":      {{120, 100, false, Ping, 140}, {150, 100, false, Disconnect, 160}},
		"one more ping":                  {{120, 100, false, Ping, 140}, {151, 100, false, Ping, 171}, {171, 100, false, Disconnect, 180}},
		"a second pause gains nothing":   {{500, 100, false, Ping, 520}, {900, 100, false, Lose, 0}},
		"unless the node has responded":  {{500, 100, false, Ping, 520}, {900, 500, false, Ping, 920}},
		"a closed binding gains nothing": {{180, 100, true, Lose, 0}},
		"nor one that closes afterwards": {{500, 100, false, Ping, 520}, {501, 100, true, Lose, 0}},
	} {
		var w Watch[instant]
		due := instant(120)
		for _, c := range checks {
			var action Action
			action, due = w.Check(Binding[instant]{OpenAt: c.openAt, Window: 80, Closed: c.closed}, due, c.now)
			if action != c.action || due != c.again {
				t.Errorf("%s: at %d got action %d until %d, want %d until %d", name, c.now, action, due, c.action, c.again)
			}
		}
	}
}

// A lock that stays in its old binding must still be reattached when that connection ends.
func TestOnlyAReplacingMoveForgetsTheOldConnection(t *testing.T) {
	for _, replaces := range []bool{false, true} {
		m := AttachedTo("old")
		m.ConfirmEpoch(1)
		relies := m.Confirm(m.Begin("new"), "new", replaces)
		if relies != replaces || m.Detached() || !m.MayBeOn("new") || m.MayBeOn("old") == replaces {
			t.Errorf("replaces %v: got %v and %+v", replaces, relies, m)
		}
	}
}
