package auth

import (
	"fmt"
	"slices"
	"testing"
)

func TestScopeNames(t *testing.T) {
	for name, want := range map[string]Scope{"lock": Lock, "read": Read, "operate": Operate, "": 0, "Lock": 0, "lock, read": 0} {
		if got, known := ParseScope(name); got != want || known != (want != 0) || known && got.String() != name {
			t.Errorf("%q is %v, %t", name, got, known)
		}
	}
	if got := (Lock | Read).String(); got != "lock, read" {
		t.Errorf("both scopes are %q", got)
	}
}

func revokedCaller() *Caller {
	token := testToken("c", "secret", Operate)
	g := NewGuard([]Token{token})
	c := g.CallerByID(IDOf([]byte("secret")))
	g.Replace(nil)
	return c
}

// All ways to ask for a caller's rights agree, for each scope and key, and a refusal names the first
// thing that is lacking.
func TestRightsOfEveryCaller(t *testing.T) {
	includes := map[Scope][]Scope{Lock: {Lock}, Read: {Read}, Lock | Read: {Lock, Read}, Operate: {Lock, Read, Operate}}
	covered := map[string]bool{"a/": true, "a/k": true, "bb": true, "bbb": true, "a": false, "b": false, "A/k": false, "xa/": false, "": false}
	for held, included := range includes {
		for _, prefixes := range [][]string{nil, {"a/", "bb"}} {
			c, limited := NewCaller("c", Rights{held, prefixes}), prefixes != nil
			for _, s := range []Scope{Lock, Read, Operate} {
				has := slices.Contains(included, s)
				if c.Has(s) != has || c.HasAll(s) != (has && !limited) || c.Limited() != limited || c.Revoked() {
					t.Errorf("%v for %q: wrong about the scope %v", held, prefixes, s)
				}
				for key, isCovered := range covered {
					var want string
					switch {
					case !has:
						want = fmt.Sprintf(`auth token "c" lacks the %q scope`, s)
					case limited && key == "":
						want = `auth token "c" is limited to keys starting with "a/" or "bb", and this request covers all keys`
					case limited && !isCovered:
						want = `auth token "c" is limited to keys starting with "a/" or "bb"`
					}
					if got := c.Refusal(s, key); got != want || c.May(s, []byte(key)) != (want == "") || s == Read && c.CanRead(key) != (want == "") {
						t.Errorf("%v for %q: %v of %q is refused with %q, want %q, or May disagrees", held, prefixes, s, key, got, want)
					}
				}
			}
		}
	}
}

func TestNilAndRevokedCallers(t *testing.T) {
	var everyone *Caller
	revoked := revokedCaller()
	for _, s := range []Scope{0, Lock, Read, Operate} {
		for _, key := range []string{"", "k"} {
			if !everyone.Has(s) || !everyone.HasAll(s) || !everyone.May(s, []byte(key)) || !everyone.CanRead(key) || everyone.Refusal(s, key) != "" {
				t.Errorf("the nil caller lacks %v for %q", s, key)
			}
			if revoked.Has(s) || revoked.HasAll(s) || revoked.May(s, []byte(key)) || revoked.CanRead(key) || revoked.Refusal(s, key) != `auth token "c" is revoked` {
				t.Errorf("the revoked caller has %v for %q", s, key)
			}
		}
	}
	if everyone.Name() != "" || everyone.Revoked() || everyone.Limited() || everyone.Done() != nil {
		t.Error("the nil caller has a name or limits")
	}
	if revoked.Name() != "c" || !revoked.Revoked() || !revoked.Limited() || !isDone(revoked) {
		t.Error("the revoked caller has lost its name, or has no limits")
	}
}

func isDone(c *Caller) bool {
	select {
	case <-c.Done():
		return true
	default:
		return false
	}
}

func TestDescribePrefixes(t *testing.T) {
	limitedTo := func(prefixes ...string) *Caller { return NewCaller("c", Rights{Lock, prefixes}) }
	for c, want := range map[*Caller]string{
		nil: "", limitedTo(): "", revokedCaller(): "nothing", limitedTo("a\n"): `"a\n"`,
		limitedTo("a", "b", "c", "d"):      `"a" or "b" or "c" or "d"`,
		limitedTo("a", "b", "c", "d", "e"): `"a" or "b" or "c" or "d" or …`,
	} {
		if got := c.DescribePrefixes(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
