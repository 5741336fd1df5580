package auth

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// The name is the identity that owns locks and tickets, so connections under the old name must be
// revoked.
func TestRenamedTokenLosesItsOldIdentity(t *testing.T) {
	g := NewGuard([]Token{testToken("ann", "a", Lock)})
	before, err := g.Identify([]byte("a"), testAddr, testStart)
	if err != nil {
		t.Fatal(err)
	}
	changed, _ := g.Replace([]Token{testToken("bob", "a", Lock)})
	after, err := g.Identify([]byte("a"), testAddr, testStart)
	if !changed || err != nil || after.Name() != "bob" {
		t.Errorf("changed %v; the token belongs to %q, error %v", changed, after.Name(), err)
	}
	if !before.Revoked() {
		t.Errorf("earlier connections go on as %q", before.Name())
	}
}

// A blocked address gets the same error for right and wrong tokens, even repeated ones. Otherwise
// sending each guess twice would bypass the limit.
func TestBlockedAddressCannotTellARightGuessByRepeatingIt(t *testing.T) {
	g := NewGuard([]Token{testToken("ann", "right", Lock)})
	for i := range maxGuesses {
		g.Identify(fmt.Append(nil, "guess ", i), testAddr, testStart)
	}
	for _, guess := range []string{"wrong", "wrong", "right", "right"} {
		_, err := g.Identify([]byte(guess), testAddr, testStart)
		if refused, _ := errors.AsType[*Refused](err); refused == nil || refused.Wait != guessInterval {
			t.Errorf("%q: error %v; want to wait %v", guess, err, guessInterval)
		}
	}
}

// Replace reports exactly what has changed, and a connected caller follows its own token.
func TestEachChangeOfAToken(t *testing.T) {
	for name, c := range map[string]struct {
		keepsCallers bool
		change       func([]Token) []Token
		changed      bool
		revoked      int
		refusal      string // of the first token's caller, for locking "k"
	}{
		"nothing":  {false, func(l []Token) []Token { return l }, false, 0, ""},
		"order":    {false, func(l []Token) []Token { return []Token{l[1], l[0]} }, false, 0, ""},
		"added":    {false, func(l []Token) []Token { return append(l, testToken("a", "third", Lock)) }, true, 0, ""},
		"scope":    {false, func(l []Token) []Token { l[0].Scope = Read; return l }, true, 0, `auth token "a" lacks the "lock" scope`},
		"prefixes": {false, func(l []Token) []Token { l[0].Prefixes = []string{"x"}; return l }, true, 0, `auth token "a" is limited to keys starting with "x"`},
		"secret":   {false, func(l []Token) []Token { l[0].Hash[0]++; return l }, true, 1, `auth token "a" is revoked`},
		"name":     {false, func(l []Token) []Token { l[0].Name = "b"; return l }, true, 1, `auth token "a" is revoked`},
		"removed":  {false, func(l []Token) []Token { return l[1:] }, true, 1, `auth token "a" is revoked`},
		"other":    {false, func(l []Token) []Token { return l[:1] }, true, 1, ""},
		"all":      {false, func([]Token) []Token { return nil }, true, 2, `auth token "a" is revoked`},
		"rotated":  {true, func(l []Token) []Token { return l[1:] }, true, 0, ""},
	} {
		list := func() []Token {
			first := testToken("a", "first", Lock)
			if c.keepsCallers {
				first.Grace = time.Hour
			}
			return []Token{first, testToken("a", "second", Lock)}
		}
		g := NewGuard(list())
		caller, _ := g.Identify([]byte("first"), testAddr, testStart)
		if g.CallerByID(IDOf([]byte("first"))) != caller || g.CallerByID(IDOf([]byte("second"))) == caller || g.CallerByID(ID{}) != nil {
			t.Fatal("CallerByID confuses the tokens")
		}
		fresh := c.change(list())
		if changed, revoked := g.Replace(fresh); changed != c.changed || revoked != c.revoked {
			t.Errorf("%s: changed %t, revoked %d", name, changed, revoked)
		}
		if got := caller.Refusal(Lock, "k"); got != c.refusal || isDone(caller) != caller.Revoked() {
			t.Errorf("%s: refused with %q, done %t", name, got, isDone(caller))
		}
		listed := slices.ContainsFunc(fresh, func(token Token) bool { return token.Hash == HashOf([]byte("first")) })
		if _, err := g.Identify([]byte("first"), testAddr, testStart); (err == nil) != listed || (g.CallerByID(IDOf([]byte("first"))) != nil) != listed {
			t.Errorf("%s: a new client gets %v", name, err)
		}
	}
}
