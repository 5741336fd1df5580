package auth

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
)

// Scope is what a token is good for: one or several.
type Scope uint8

const (
	Lock    Scope = 1 << iota // acquire, release, extend, cancel
	Read                      // look at locks, events, the cluster and metrics
	operate                   // on its own: what neither of the others allows

	// Operate is to change what others hold and how the cluster runs, and includes the rest.
	Operate = operate | Lock | Read
)

var scopeNames = []struct {
	name  string
	scope Scope
}{{"lock", Lock}, {"read", Read}, {"operate", Operate}}

// ScopeNamed returns the scope of that name.
func ScopeNamed(name string) (s Scope, known bool) {
	for _, one := range scopeNames {
		if one.name == name {
			return one.scope, true
		}
	}
	return 0, false
}

// String names a scope.
func (s Scope) String() string {
	for _, one := range scopeNames {
		if one.scope == s {
			return one.name
		}
	}
	return "lock, read"
}

// Rights are what a token gives.
type Rights struct {
	Scope    Scope
	Prefixes []string // of keys; empty = all keys
}

// Caller is who has shown a token. What it may do can change while it is
// connected. The nil Caller stands for everybody while auth is off, and may do
// everything.
type Caller struct {
	name   string
	rights atomic.Pointer[Rights] // nil: revoked
	done   chan struct{}          // closed on revocation
}

// NewCaller returns one who is not in any list.
func NewCaller(name string, r Rights) *Caller {
	c := &Caller{name: name}
	c.rights.Store(&r)
	return c
}

// Name is that of the token, "" while auth is off. Several tokens may have one
// name: they stand for the same identity.
func (c *Caller) Name() string {
	if c == nil {
		return ""
	}
	return c.name
}

// Revoked says whether the token counts no more.
func (c *Caller) Revoked() bool { return c != nil && c.rights.Load() == nil }

// Done returns a channel that is closed when the token is revoked.
func (c *Caller) Done() <-chan struct{} {
	if c == nil {
		return nil
	}
	return c.done
}

// Has says whether the caller has a scope, for some keys at least.
func (c *Caller) Has(s Scope) bool {
	if c == nil {
		return true
	}
	r := c.rights.Load()
	return r != nil && r.Scope&s == s
}

// HasAll says whether the caller has a scope for all keys.
func (c *Caller) HasAll(s Scope) bool { return c.Has(s) && !c.Limited() }

// Limited says whether the caller's rights are for some keys only.
func (c *Caller) Limited() bool {
	if c == nil {
		return false
	}
	r := c.rights.Load()
	return r == nil || len(r.Prefixes) > 0
}

// May says whether the caller has a scope for that key.
func (c *Caller) May(s Scope, key []byte) bool { return may(c, s, key) }

// Sees says whether the caller may read about that key.
func (c *Caller) Sees(key string) bool { return may(c, Read, key) }

func may[K string | []byte](c *Caller, s Scope, key K) bool {
	if c == nil {
		return true
	}
	r := c.rights.Load()
	if r == nil || r.Scope&s != s {
		return false
	}
	for _, p := range r.Prefixes {
		if len(key) >= len(p) && string(key[:len(p)]) == p {
			return true
		}
	}
	return len(r.Prefixes) == 0
}

// Refusal says why the caller has not a scope, or not for that key; "" if it
// has. An empty key stands for all keys.
func (c *Caller) Refusal(s Scope, key string) string {
	switch {
	case c.Revoked():
		return fmt.Sprintf("auth token %q is revoked", c.name)
	case !c.Has(s):
		return fmt.Sprintf("auth token %q lacks the %q scope", c.name, s)
	case key == "" && c.Limited():
		return fmt.Sprintf("auth token %q is limited to keys starting with %s, and this request covers all keys", c.name, c.Keys())
	case key != "" && !may(c, s, key):
		return fmt.Sprintf("auth token %q is limited to keys starting with %s", c.name, c.Keys())
	}
	return ""
}

// Keys names the beginnings of the keys that the caller's rights are for, or the
// first few; "" = they are for all keys.
func (c *Caller) Keys() string {
	if !c.Limited() {
		return ""
	}
	const most = 4
	r := c.rights.Load()
	if r == nil {
		return "nothing"
	}
	var quoted []string
	for _, p := range r.Prefixes[:min(len(r.Prefixes), most)] {
		quoted = append(quoted, strconv.Quote(p))
	}
	if len(r.Prefixes) > most {
		quoted = append(quoted, "…")
	}
	return strings.Join(quoted, " or ")
}
