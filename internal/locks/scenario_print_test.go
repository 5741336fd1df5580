package locks_test

import (
	"fmt"
	"strings"
	"time"

	. "holdfast/internal/locks"
)

// printEffects writes a step's events, and then its replies, to the scenario's output.
func (s *scenario) printEffects(fx *Effects) {
	for i := range fx.Events {
		e := &fx.Events[i]
		if e.Kind == EventGrant {
			s.recordToken(e.Token)
		}
		l := outputLine{words: []string{"event", e.Kind.String()}}
		l.addKey(e.Key)
		if e.Kind != EventEpoch || s.rawTokens {
			l.addPair("token", s.tokenName(e.Token))
		}
		l.addPair("ticket", ticketName(e.Ticket))
		l.addDuration("lease", e.Lease)
		l.addDuration("overdue", e.Overdue)
		l.addDuration("wait", e.Wait)
		if e.Slots > 1 {
			l.addPair("slots", fmt.Sprint(e.Slots))
		}
		l.addNumber("weight", uint64(e.Weight))
		l.addSlots(e.Slot, e.MoreSlots)
		if e.Flags&Final != 0 {
			l.words = append(l.words, "final")
		}
		l.addFlags(e.Flags &^ Final)
		l.addReason(e.Reason)
		l.addNumber("place", e.Index)
		fmt.Fprintln(&s.out, l)
	}
	for i := range fx.Replies {
		s.printReply(&fx.Replies[i])
	}
}

func (s *scenario) printReply(r *Reply) {
	l := outputLine{words: []string{s.sessionName(r.To), r.Code.String()}}
	l.addKey(r.Key)
	l.addNumber("ref", r.Ref)
	l.addPair("token", s.tokenName(r.Token))
	l.addPair("ticket", ticketName(r.Ticket))
	l.addDuration("lease", r.Lease)
	l.addDuration("waited", r.Waited)
	l.addNumber("position", uint64(r.Position))
	l.addNumber("slots", uint64(r.Slots))
	l.addSlots(r.Slot, r.MoreSlots)
	l.addNumber("waiters", uint64(r.Waiters))
	if r.Held {
		l.words = append(l.words, "taken")
	}
	if r.Epoch != 0 {
		l.words = append(l.words, "unconfirmed")
	}
	if r.Replaced {
		l.words = append(l.words, "replaced")
	}
	l.addReason(r.Reason)
	fmt.Fprintln(&s.out, l)
}

// recordToken assigns a token the next name (t1, t2, ...). Outside a merge, it prints a warning if
// the token is not above the previous one.
func (s *scenario) recordToken(t Token) {
	if n := len(s.tokens); n > 0 && t <= s.tokens[n-1] && !s.merging {
		fmt.Fprintf(&s.out, "TOKEN WENT BACK from %d to %d\n", s.tokens[n-1], t)
	}
	s.tokens = append(s.tokens, t)
}

func (s *scenario) tokenName(t Token) string {
	switch {
	case t == 0:
		return ""
	case s.rawTokens:
		return fmt.Sprint(t)
	}
	for i, known := range s.tokens {
		if known == t {
			return fmt.Sprintf("t%d", i+1)
		}
	}
	return fmt.Sprintf("t%d", t-1<<50)
}

func (s *scenario) sessionName(id Session) string {
	for name, known := range s.sessions {
		if known == id && !s.detached[name] {
			return name
		}
	}
	return "-"
}

func (s *scenario) printView(key []byte) {
	v := s.table.View(s.now, key, 100, 100)
	l := outputLine{words: []string{v.Mode.String()}}
	l.addKey(key)
	if v.Slots > 1 {
		l.addNumber("slots", uint64(v.Slots))
	}
	fmt.Fprintln(&s.out, l)
	for _, h := range v.Holders {
		l := outputLine{words: []string{"holder"}}
		l.addPair("token", s.tokenName(h.Token))
		l.addPair("owner", h.Origin.Owner)
		l.addPair("session", s.sessionName(h.Session))
		l.addPair("ticket", ticketName(h.Ticket))
		l.addPair("value", h.Origin.Value)
		l.addSlots(h.Slot, h.MoreSlots)
		l.addDuration("lease", h.Lease)
		l.addDuration("held-for", s.now.Sub(h.Since))
		fmt.Fprintln(&s.out, l)
	}
	for _, w := range v.Waiters {
		l := outputLine{words: []string{"waiter", fmt.Sprint(w.Position)}}
		l.addPair("owner", w.Origin.Owner)
		l.addPair("session", s.sessionName(w.Session))
		l.addPair("ticket", ticketName(w.Ticket))
		l.addDuration("wait", w.Wait)
		l.addDuration("waited", s.now.Sub(w.Since))
		if w.Shared {
			l.words = append(l.words, "shared")
		}
		fmt.Fprintln(&s.out, l)
	}
}

func (s *scenario) formatNextDeadline() string {
	switch next := s.table.NextDeadline(); {
	case next == Never:
		return "next: never"
	case next <= s.now:
		return "next: now"
	default:
		return fmt.Sprintf("next: in %v", next.Sub(s.now))
	}
}

func ticketName(t Ticket) string { return strings.TrimRight(string(t[:]), "\x00") }

// outputLine builds one line of scenario output. Its methods skip zero values.
type outputLine struct{ words []string }

func (l outputLine) String() string { return strings.Join(l.words, " ") }

func (l *outputLine) addPair(name, value string) {
	if value != "" {
		l.words = append(l.words, name+"="+value)
	}
}

func (l *outputLine) addNumber(name string, n uint64) {
	if n != 0 {
		l.addPair(name, fmt.Sprint(n))
	}
}

func (l *outputLine) addDuration(name string, d time.Duration) {
	if d != 0 {
		l.addPair(name, d.String())
	}
}

func (l *outputLine) addKey(key []byte) {
	if len(key) > 40 {
		l.words = append(l.words, fmt.Sprintf("%s*%d", key[:1], len(key)))
	} else if len(key) > 0 {
		l.words = append(l.words, string(key))
	}
}

func (l *outputLine) addReason(r Reason) {
	if r != 0 {
		l.words = append(l.words, r.String())
	}
}

func (l *outputLine) addFlags(f Flags) {
	for _, name := range []string{"shared", "bound", "contended", "away"} {
		if f&flagNames[name] != 0 {
			l.words = append(l.words, name)
		}
	}
}

func (l *outputLine) addSlots(s Slot, more MoreSlots) {
	l.addPair("slot", strings.Join(strings.Fields(strings.Trim(fmt.Sprint(s.Numbers(more)), "[]")), ","))
}
