package link

import (
	"errors"
	"sync"
	"time"

	"holdfast/internal/replica"
)

const (
	repeatLogInterval = 30 * time.Second // between identical lines
	minLogInterval    = time.Second      // between any two lines of one kind and peer
)

// logKind is a category of log line that a remote host can trigger.
type logKind uint8

const (
	logDial logKind = iota
	logAccept
	logUp
	logDown
	numLogKinds
)

// logLimiter rate-limits log lines, separately for each kind and peer.
type logLimiter struct {
	mu    sync.Mutex // guards what follows
	slots [numLogKinds][replica.MaxNodes + 1]struct {
		lastLoggedAt time.Time
		lastText     string
		skipped      int
	}
}

// allow reports whether a line may be logged, and how many were suppressed since the last one.
func (l *logLimiter) allow(now time.Time, kind logKind, r replica.Rank, text string) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.slots[kind][r-replica.Nobody]
	since := now.Sub(s.lastLoggedAt)
	if !s.lastLoggedAt.IsZero() && (since < minLogInterval || (since < repeatLogInterval && text == s.lastText)) {
		s.skipped++
		return 0, false
	}
	skipped = s.skipped
	s.lastLoggedAt = now
	s.lastText = text
	s.skipped = 0
	return skipped, true
}

// logLinkUp logs a new link. If the peer's links are flapping, the line may be deferred until this
// one is stable. The caller calls stop when the link closes.
func (t *Transport) logLinkUp(c *conn) (stop func() bool) {
	skipped, ok := 0, true
	if t.flapping[c.peerRank-replica.Nobody].Load() {
		skipped, ok = t.logLimiter.allow(time.Now(), logUp, c.peerRank, "")
	}
	writeLine := func() {
		t.log.Info("link up", "event", "link-up", "peer", c.peerName, "link", c.id, "dialled", c.dialled, "remote", c.remoteAddr(), "skipped", skipped)
	}
	if !ok {
		return time.AfterFunc(stableLinkAge, writeLine).Stop
	}
	writeLine()
	return func() bool { return true }
}

// logLinkDown logs a closed link. Short-lived links are rate-limited, because they recur for as
// long as the handshake succeeds and the machines refuse each other.
func (t *Transport) logLinkDown(c *conn) {
	lasted := time.Since(c.openedAt)
	skipped := 0
	ok := true
	short := lasted < stableLinkAge
	t.flapping[c.peerRank-replica.Nobody].Store(short)
	if short {
		skipped, ok = t.logLimiter.allow(time.Now(), logDown, c.peerRank, c.outbox.cause().Error())
	}
	if ok {
		t.log.Info("link down", "event", "link-down", "peer", c.peerName, "link", c.id, "lasted", lasted, "err", c.outbox.cause(), "skipped", skipped)
	}
}

// logHandshakeFailure logs a connection that did not become a link; name is unverified. Refusals
// are warnings, rate-limited because both sides keep redialing. Other errors are logged at debug
// level.
func (t *Transport) logHandshakeFailure(kind logKind, r replica.Rank, name, remote string, err error) {
	text, event := "peer refused", "peer-refused"
	rejection, ok := errors.AsType[*refusal](err)
	if !ok {
		t.log.Debug("no link", "event", "no-link", "peer", name, "remote", remote, "err", err)
		return
	}
	if rejection.byPeer {
		text, event = "refused by the peer", "refused-by-peer"
	}
	if skipped, ok := t.logLimiter.allow(time.Now(), kind, r, rejection.text); ok {
		t.log.Warn(text, "event", event, "peer", name, "remote", remote, "err", rejection.text, "skipped", skipped)
	}
}
