package auth

import (
	"errors"
	"fmt"
	"testing"
)

// The name is the identity that owns locks and tickets, so nobody may go on under the old one.
func TestRenamedTokenLosesItsOldIdentity(t *testing.T) {
	g := NewGuard([]Token{token("ann", "a", Lock)})
	before, err := g.Identify([]byte("a"), home, start)
	if err != nil {
		t.Fatal(err)
	}
	changed, _ := g.Replace([]Token{token("bob", "a", Lock)})
	after, err := g.Identify([]byte("a"), home, start)
	if !changed || err != nil || after.Name() != "bob" {
		t.Errorf("changed %v; the token belongs to %q, error %v", changed, after.Name(), err)
	}
	if !before.Revoked() {
		t.Errorf("earlier connections go on as %q", before.Name())
	}
}

// Otherwise sending each guess twice would get around the limit.
func TestBlockedAddressCannotTellARightGuessByRepeatingIt(t *testing.T) {
	g := NewGuard([]Token{token("ann", "right", Lock)})
	for i := range mostGuesses {
		g.Identify(fmt.Append(nil, "guess ", i), home, start)
	}
	for _, guess := range []string{"wrong", "wrong", "right", "right"} {
		_, err := g.Identify([]byte(guess), home, start)
		if refused, _ := errors.AsType[*Refused](err); refused == nil || refused.Wait != guessEvery {
			t.Errorf("%q: error %v; want to wait %v", guess, err, guessEvery)
		}
	}
}
