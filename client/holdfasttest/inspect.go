package holdfasttest

import (
	"time"

	"holdfast/internal/locks"
)

// Holder describes a holder of a key.
type Holder struct {
	Owner string // as set by client.WithOwner
	Token uint64 // the fencing token
}

// Holders returns the holders of key in token order. During a partition it includes
// both sides. For values and slot numbers, use client.Client.Holders.
func (s *Server) Holders(key string) (all []Holder) {
	seen := map[locks.Token]bool{}
	for _, p := range s.activeNodes() {
		for _, h := range p.holders(key) {
			if !seen[h.Token] {
				seen[h.Token] = true
				all = append(all, Holder{h.Origin.Owner, uint64(h.Token)})
			}
		}
	}
	return all
}

func (p *process) holders(key string) []locks.HolderView {
	v, _, _ := p.node.View([]byte(key), locks.MaxHolders, 0)
	return v.Holders
}

// WaitQueued returns once at least n clients are queued for key.
func (s *Server) WaitQueued(key string, n int) {
	queued := 0
	if !s.await(func() bool { queued = s.countQueued(key); return queued >= n }) {
		s.fail("WaitQueued: %d wait for %q after %v, not %d", queued, key, awaitTimeout, n)
	}
}

func (s *Server) countQueued(key string) (n int) {
	for _, p := range s.activeNodes() {
		v, _, _ := p.node.View([]byte(key), 0, 0)
		n += v.WaitersTotal
	}
	return n
}

// Expire ends the leases of all holders of key, and grants it to the next waiters.
// Right after KillActive it first waits out the two seconds in which no lease expires.
func (s *Server) Expire(key string) {
	expiring := map[locks.Token]bool{}
	for _, h := range s.Holders(key) {
		expiring[locks.Token(h.Token)] = true
	}
	if len(expiring) == 0 {
		s.fail("Expire: nobody holds %q", key)
	}
	if !s.await(func() bool { return s.shortenLeases(key, expiring) == 0 }) {
		s.fail("Expire: %q is still held", key)
	}
}

// shortenLeases makes the grants with these tokens expire at once, and returns how many are still held.
// It may have to be repeated, because a holder's extension can still arrive in time.
func (s *Server) shortenLeases(key string, tokens map[locks.Token]bool) (held int) {
	for _, p := range s.activeNodes() {
		for _, h := range p.holders(key) {
			if !tokens[h.Token] {
				continue
			}
			held++
			if h.Lease > time.Millisecond { // the shortest lease
				session := p.node.Open(locks.Origin{Owner: "holdfasttest", Transport: "native"}, discardSink{})
				session.Do([]locks.Command{{Op: locks.OpExtend, Flags: locks.Stay, Key: []byte(key), Token: h.Token, Lease: time.Millisecond}})
				session.Close()
			}
		}
	}
	return held
}

// discardSink is a session sink that drops all replies.
type discardSink struct{}

func (discardSink) Push(*locks.Reply) {}
