package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Hash is the SHA-256 of a token.
type Hash [sha256.Size]byte

// HashOf returns the hash of a token.
func HashOf(token []byte) Hash { return sha256.Sum256(token) }

// Token is what is known of one.
type Token struct {
	Name string
	Hash Hash
	Rights

	// Lasting keeps the rights of those who are connected when the token is taken
	// out of the list: it was exchanged, not revoked.
	Lasting bool
}

// MaxTokens bounds a list: each attempt is held against all of it.
const MaxTokens = 1000

// Guard knows the tokens that count now.
type Guard struct {
	now atomic.Pointer[[]entry]

	mu       sync.Mutex // guards what follows
	attempts attempts
}

// entry is a token with the caller that all who show it are.
type entry struct {
	Token
	id     ID
	caller *Caller
	known  *places
}

// NewGuard makes one that knows those tokens.
func NewGuard(tokens []Token) *Guard {
	g := &Guard{}
	g.now.Store(new([]entry))
	g.Replace(tokens)
	return g
}

// Replace makes those the tokens that count. The rights of who is connected
// change with their token's; revoked says how many tokens count no more and
// leave their callers without any. It is not called by two at once.
func (g *Guard) Replace(tokens []Token) (changed bool, revoked int) {
	old := *g.now.Load()
	fresh := make([]entry, 0, len(tokens))
	for _, t := range tokens {
		e := entry{Token: t, id: t.Hash.id(), caller: &Caller{name: t.Name, done: make(chan struct{})}, known: new(places)}
		i := slices.IndexFunc(old, func(o entry) bool { return o.Hash == t.Hash && o.Name == t.Name })
		if i >= 0 {
			e.caller, e.known = old[i].caller, old[i].known
		}
		changed = changed || i < 0 || old[i].Scope != t.Scope || !slices.Equal(old[i].Prefixes, t.Prefixes)
		e.caller.rights.Store(&t.Rights)
		fresh = append(fresh, e)
	}
	g.now.Store(&fresh)
	for _, o := range old {
		if slices.ContainsFunc(fresh, func(e entry) bool { return e.caller == o.caller }) {
			continue
		}
		changed = true
		if !o.Lasting && o.caller.rights.Swap(nil) != nil {
			close(o.caller.done)
			revoked++
		}
	}
	return changed, revoked
}

// Refused is why a token was not taken.
type Refused struct {
	// Wait is how long no other token is looked at from that address; 0 = the token
	// is none of this node's.
	Wait time.Duration

	// Missing: there was no token at all.
	Missing bool
}

func (r *Refused) Error() string {
	switch {
	case r.Missing:
		return "this node requires an auth token, and none was sent"
	case r.Wait > 0:
		return fmt.Sprintf("too many different wrong auth tokens from this address: retry in %d s", int(r.Wait/time.Second)+1)
	}
	return "unknown auth token"
}

// Identify tells whose a token is that came from that address, or returns a
// *Refused. It takes the same time for any token: all of the list is looked at,
// and hashes are compared, which tell neither length nor beginning.
func (g *Guard) Identify(token []byte, from netip.Addr, now time.Time) (*Caller, error) {
	hash := HashOf(token)
	list, at := *g.now.Load(), -1
	for i := range list {
		at = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(hash[:], list[i].Hash[:]), i, at)
	}
	from = network(from)
	if at >= 0 && list[at].known.has(from) {
		return list[at].caller, nil // no guess, whatever others at that address do
	}
	if at < 0 && len(token) == 0 {
		return nil, &Refused{Missing: true} // which is no guess
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if wait := g.attempts.judge(from, hash, at < 0, now); wait > 0 {
		return nil, &Refused{Wait: wait}
	}
	if at < 0 {
		return nil, &Refused{}
	}
	list[at].known.add(from)
	return list[at].caller, nil
}

// ID names a token without giving it, or its hash, away.
type ID [16]byte

func (h Hash) id() (id ID) {
	sum := sha256.Sum256(append([]byte("holdfast token id 1\n"), h[:]...))
	copy(id[:], sum[:])
	return id
}

// Recall returns who shows the token with that ID; nil if none counts.
func (g *Guard) Recall(id ID) *Caller {
	for _, e := range *g.now.Load() {
		if e.id == id {
			return e.caller
		}
	}
	return nil
}

// IDOf returns the ID of a token.
func IDOf(token []byte) ID { return HashOf(token).id() }
