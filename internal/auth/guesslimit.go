package auth

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	maxGuesses          = 20               // distinct wrong tokens that one address may try in a burst
	guessInterval       = 10 * time.Second // one more guess is allowed after each interval
	maxTrackedAddresses = 10_000           // addresses whose guesses are tracked
)

// guessLimiter limits how many auth tokens one address can guess. Repeating the same wrong token is
// not a new guess: a client that keeps reconnecting with an old token must not lock out others at
// its address.
type guessLimiter struct {
	byAddress map[netip.Addr]*addressGuesses
}

type addressGuesses struct {
	wrongHashes []uint64  // the first 8 bytes of each wrong token's hash, oldest first
	lastDecay   time.Time // when a guess was last forgotten, or the first was made
}

// recordAttempt records an attempt. It returns 0 if the attempt may proceed, or else how long the
// address must wait.
func (l *guessLimiter) recordAttempt(from netip.Addr, hash Hash, wrong bool, now time.Time) time.Duration {
	g := l.byAddress[from]
	if g != nil && g.expire(now) {
		delete(l.byAddress, from)
		g = nil
	}
	prefix := binary.BigEndian.Uint64(hash[:])
	switch {
	case g != nil && wrong && slices.Contains(g.wrongHashes, prefix):
		return 0
	case g != nil && len(g.wrongHashes) >= maxGuesses:
		return guessInterval - now.Sub(g.lastDecay)
	case !wrong:
		return 0
	case g == nil:
		g = &addressGuesses{lastDecay: now}
		l.track(from, g, now)
	}
	g.wrongHashes = append(g.wrongHashes, prefix)
	return 0
}

// expire forgets one guess for each interval that has passed, and reports whether none is left.
func (g *addressGuesses) expire(now time.Time) bool {
	n := int(now.Sub(g.lastDecay) / guessInterval)
	if n <= 0 {
		return false
	}
	g.lastDecay = g.lastDecay.Add(time.Duration(n) * guessInterval)
	g.wrongHashes = g.wrongHashes[min(n, len(g.wrongHashes)):]
	return len(g.wrongHashes) == 0
}

// track starts tracking an address. At maxTrackedAddresses it evicts those without recent guesses,
// and then arbitrary ones until a tenth is free. That does not stop an attacker with so many
// addresses, but it avoids a full scan for each attempt.
func (l *guessLimiter) track(from netip.Addr, g *addressGuesses, now time.Time) {
	if l.byAddress == nil {
		l.byAddress = make(map[netip.Addr]*addressGuesses)
	}
	if len(l.byAddress) >= maxTrackedAddresses {
		l.evict(now)
	}
	l.byAddress[from] = g
}

func (l *guessLimiter) evict(now time.Time) {
	for addr, old := range l.byAddress {
		if old.expire(now) {
			delete(l.byAddress, addr)
		}
	}
	for addr := range l.byAddress {
		if len(l.byAddress) <= maxTrackedAddresses*9/10 {
			return
		}
		delete(l.byAddress, addr)
	}
}

// limiterKey returns what the limiter treats as one address: an IPv4 address, or an IPv6 /64, which
// usually belongs to one customer.
func limiterKey(a netip.Addr) netip.Addr {
	a = a.Unmap()
	if a.Is6() {
		p, err := a.WithZone("").Prefix(64)
		if err == nil {
			return p.Addr()
		}
	}
	return a
}

// addressSet holds the addresses from which a token has authenticated. From those it bypasses the
// guess limiter.
type addressSet struct {
	mu    sync.RWMutex // guards addrs
	addrs map[netip.Addr]struct{}
}

const maxKnownAddresses = 4096 // per token; further addresses always go through the guess limiter

func (s *addressSet) has(a netip.Addr) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, known := s.addrs[a]
	return known
}

func (s *addressSet) add(a netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addrs == nil {
		s.addrs = make(map[netip.Addr]struct{})
	}
	if len(s.addrs) < maxKnownAddresses {
		s.addrs[a] = struct{}{}
	}
}
