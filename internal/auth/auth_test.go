package auth

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/base/parse"
	"holdfast/internal/base/textfile"
)

func TestRights(t *testing.T) {
	all, ci := NewCaller("ann", Rights{Scope: Operate}), NewCaller("ci", Rights{Lock, []string{"build/", "deploy/"}})
	revoked := &Caller{name: "old"}
	for _, c := range []struct {
		who     *Caller
		scope   Scope
		key     string
		refusal string
	}{
		{nil, Operate, "any", ""}, {nil, Operate, "", ""},
		{all, Operate, "any", ""}, {all, Lock, "any", ""}, {all, Read, "", ""},
		{ci, Lock, "build/1", ""}, {ci, Lock, "deploy/", ""},
		{ci, Lock, "build", `auth token "ci" is limited to keys starting with "build/" or "deploy/"`},
		{ci, Lock, "x/build/1", `auth token "ci" is limited to keys starting with "build/" or "deploy/"`},
		{ci, Lock, "", `auth token "ci" is limited to keys starting with "build/" or "deploy/", and this request covers all keys`},
		{ci, Read, "build/1", `auth token "ci" lacks the "read" scope`},
		{ci, Operate, "build/1", `auth token "ci" lacks the "operate" scope`},
		{revoked, Lock, "any", `auth token "old" is revoked`},
	} {
		if got := c.who.Refusal(c.scope, c.key); got != c.refusal {
			t.Errorf("%s, %v, %q: %q, want %q", c.who.Name(), c.scope, c.key, got, c.refusal)
		}
		may := c.who.HasAll(c.scope)
		if c.key != "" {
			may = c.who.May(c.scope, []byte(c.key))
		}
		if may != (c.refusal == "") {
			t.Errorf("%s, %v, %q: may is %v", c.who.Name(), c.scope, c.key, may)
		}
	}
}

func testToken(name, secret string, s Scope) Token {
	return Token{Name: name, Hash: HashOf([]byte(secret)), Scope: s}
}

var (
	testStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	testAddr  = netip.MustParseAddr("192.0.2.1")
)

// After Replace, a connected caller has the current rights of its token.
func TestReplace(t *testing.T) {
	lasting := testToken(SharedTokenName, "first", Operate)
	lasting.Grace = time.Hour
	g := NewGuard([]Token{testToken("ann", "a", Lock), testToken("bob", "b", Lock), lasting})
	who := func(secret string) *Caller {
		c, _ := g.Identify([]byte(secret), testAddr, testStart)
		return c
	}
	ann, bob, only := who("a"), who("b"), who("first")
	if changed, revoked := g.Replace([]Token{testToken("ann", "a", Lock), testToken("bob", "b", Lock), lasting}); changed || revoked != 0 {
		t.Errorf("the same list: changed %v, %d revoked", changed, revoked)
	}
	changed, revoked := g.Replace([]Token{testToken("ann", "a", Read), testToken("bob", "new", Lock), testToken(SharedTokenName, "second", Operate)})
	if !changed || revoked != 1 {
		t.Errorf("another list: changed %v, %d revoked", changed, revoked)
	}
	if ann.Has(Lock) || !ann.Has(Read) || who("a") != ann {
		t.Error("ann has not the rights that her token has now")
	}
	if !bob.Revoked() || bob.Has(Lock) || who("b") != nil || who("new") == nil || who("new").Name() != "bob" {
		t.Error("bob's old token goes on, or his new one does not count")
	}
	if only.Revoked() || !only.Has(Operate) || who("first") != nil || who("second") == nil {
		t.Error("the one token was not exchanged")
	}
	if g.CallerByID(IDOf([]byte("b"))) != nil || g.CallerByID(IDOf([]byte("a"))) != ann {
		t.Error("recalled by ID: bob's old token, or not ann's")
	}
}

// An address that runs out of guesses is blocked, but other addresses and tokens that already
// authenticated from it still work.
func TestGuessLimit(t *testing.T) {
	g := NewGuard([]Token{testToken("ann", "a", Lock), testToken("bob", "b", Lock)})
	wait := func(secret string, from netip.Addr, after time.Duration) time.Duration {
		_, err := g.Identify([]byte(secret), from, testStart.Add(after))
		if err == nil {
			return -1
		}
		return err.(*Refused).Wait
	}
	if wait("a", testAddr, 0) != -1 {
		t.Fatal("ann is refused")
	}
	if _, err := g.Identify(nil, testAddr, testStart); err == nil || !strings.Contains(err.Error(), "none was sent") {
		t.Errorf("without a token: %v", err)
	}
	for i := range 100 { // a client that keeps retrying an old token
		if got := wait("old", testAddr, time.Duration(i)*time.Millisecond); got != 0 {
			t.Fatalf("the same wrong token is told to wait %v", got)
		}
	}
	for i := range maxGuesses - 1 {
		if got := wait(strings.Repeat("x", i+1), testAddr, 0); got != 0 {
			t.Fatalf("guess %d is told to wait %v", i, got)
		}
	}
	for _, c := range []struct {
		secret string
		from   netip.Addr
		after  time.Duration
		want   time.Duration
	}{
		{"another", testAddr, 0, guessInterval},
		{"b", testAddr, time.Second, guessInterval - time.Second}, // a correct guess is blocked too, or the limit would be useless
		{"old", testAddr, 0, 0},
		{"a", testAddr, 0, -1},
		{"b", netip.MustParseAddr("192.0.2.2"), 0, -1},
		{"another", testAddr, guessInterval, 0},
		{"one more", testAddr, guessInterval, guessInterval},
		{"b", testAddr, time.Hour, -1},
	} {
		if got := wait(c.secret, c.from, c.after); got != c.want {
			t.Errorf("%q from %v after %v: %v, want %v", c.secret, c.from, c.after, got, c.want)
		}
	}
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::ffff:1%eth0")
	if limiterKey(a) != limiterKey(b) || limiterKey(netip.MustParseAddr("::ffff:192.0.2.1")) != testAddr {
		t.Error("addresses of one network are not one")
	}
}

func TestAddressesAreBounded(t *testing.T) {
	g := NewGuard(nil)
	from := testAddr
	for range maxTrackedAddresses + 1 {
		from = from.Next()
		g.Identify([]byte("x"), from, testStart)
	}
	if n := len(g.limiter.byAddress); n > maxTrackedAddresses*9/10+1 || n < maxTrackedAddresses/2 {
		t.Errorf("%d addresses are remembered", n)
	}
}

// ReadFile accepts the entry that New returns, and the entry does not contain the secret.
func TestFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "tokens")
	secret, line, err := New("ci", []string{"lock", "read"}, []string{"build/"})
	if err != nil || strings.Contains(line, secret) {
		t.Fatal(line, err)
	}
	if err := os.WriteFile(name, []byte("# who may\n\n"+line+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := ReadFile(name, textfile.Decode)
	if err != nil || len(tokens) != 1 {
		t.Fatal(tokens, err)
	}
	c, err := NewGuard(tokens).Identify([]byte(secret), testAddr, testStart)
	if err != nil || c.Name() != "ci" || !c.May(Lock|Read, []byte("build/1")) || c.May(Lock, []byte("other")) || c.Has(Operate) {
		t.Errorf("%v, %v", c, err)
	}
}

func TestBadFiles(t *testing.T) {
	hash := strings.Repeat("ab", 32)
	good := `{"name":"ci","scopes":["lock"],"sha256":"` + hash + `"}`
	for text, want := range map[string]string{
		good:                                    "",
		good + "\n" + good:                      "line 2: duplicate of the token on line 1",
		"\nci lock":                             "line 2: not an object",
		good + good:                             "line 1: more than one object",
		strings.Replace(good, "ci", "", 1):      `name ""`,
		strings.Replace(good, "ci", "a b", 1):   `name "a b"`,
		strings.Replace(good, "ci", "token", 1): "reserved for HOLDFAST_AUTH_TOKEN",
		strings.Replace(good, `["lock"]`, `[]`, 1):                            "no scope",
		strings.Replace(good, "lock", "admin", 1):                             `scope "admin"`,
		strings.Replace(good, "scopes", "scope", 1):                           `unknown field "scope"`,
		strings.Replace(good, hash, hash[2:], 1):                              "sha256: must be 64 hex digits",
		strings.Replace(good, `"sha256"`, `"prefixes":[""],"sha256"`, 1):      `prefix ""`,
		strings.Repeat("x", 10):                                               "line 1",
		strings.Replace(good, `"sha256"`, `"prefixes":["a","b"],"sha256"`, 1): "",
	} {
		_, err := Parse([]byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
		if err != nil && strings.Contains(err.Error(), hash) {
			t.Errorf("a hash shows: %v", err)
		}
	}
}

func FuzzParse(f *testing.F) {
	_, line, _ := New("ci", []string{"lock"}, []string{"build/"})
	f.Add([]byte(line))
	f.Add([]byte("#\n{}"))
	f.Add([]byte(""))
	f.Add([]byte(" # nothing\n\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		entries := 0
		for line := range strings.Lines(string(text)) {
			if line = parse.Trim(line); line != "" && line[0] != '#' {
				entries++
			}
		}
		tokens, err := Parse(text)
		if err == nil && len(tokens) != entries || err != nil && (len(tokens) > 0 || entries == 0) {
			t.Errorf("%d tokens from %d entries, error %v", len(tokens), entries, err)
		}
		for _, one := range tokens {
			if one.Scope == 0 || one.Name == "" {
				t.Errorf("%+v", one)
			}
		}
	})
}

// Removing the last line of a tokens file revokes that token like any other.
func TestEmptyFileDeniesEveryone(t *testing.T) {
	for _, text := range []string{"", "# nothing\n"} {
		g := NewGuard([]Token{testToken("ci", "secret", Lock)})
		caller, _ := g.Identify([]byte("secret"), testAddr, testStart)
		tokens, err := Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		g.Replace(tokens)
		if _, err := g.Identify([]byte("secret"), testAddr, testStart); err == nil || !caller.Revoked() {
			t.Errorf("%q: the token still works", text)
		}
	}
}
