package auth

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/parse"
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

func token(name, secret string, s Scope) Token {
	return Token{Name: name, Hash: HashOf([]byte(secret)), Rights: Rights{Scope: s}}
}

var (
	start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	home  = netip.MustParseAddr("192.0.2.1")
)

// Who is connected keeps what his token allows as it is now.
func TestReplace(t *testing.T) {
	lasting := token(OnlyName, "first", Operate)
	lasting.Lasting = true
	g := NewGuard([]Token{token("ann", "a", Lock), token("bob", "b", Lock), lasting})
	who := func(secret string) *Caller {
		c, _ := g.Identify([]byte(secret), home, start)
		return c
	}
	ann, bob, only := who("a"), who("b"), who("first")
	if changed, revoked := g.Replace([]Token{token("ann", "a", Lock), token("bob", "b", Lock), lasting}); changed || revoked != 0 {
		t.Errorf("the same list: changed %v, %d revoked", changed, revoked)
	}
	changed, revoked := g.Replace([]Token{token("ann", "a", Read), token("bob", "new", Lock), token(OnlyName, "second", Operate)})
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
	if g.Recall(IDOf([]byte("b"))) != nil || g.Recall(IDOf([]byte("a"))) != ann {
		t.Error("recalled by ID: bob's old token, or not ann's")
	}
}

// An address has so many guesses; others, and those who were let in from it, go on.
func TestAttempts(t *testing.T) {
	g := NewGuard([]Token{token("ann", "a", Lock), token("bob", "b", Lock)})
	wait := func(secret string, from netip.Addr, after time.Duration) time.Duration {
		_, err := g.Identify([]byte(secret), from, start.Add(after))
		if err == nil {
			return -1
		}
		return err.(*Refused).Wait
	}
	if wait("a", home, 0) != -1 {
		t.Fatal("ann is refused")
	}
	if _, err := g.Identify(nil, home, start); err == nil || !strings.Contains(err.Error(), "none was sent") {
		t.Errorf("without a token: %v", err)
	}
	for i := range 100 { // an old token, again and again
		if got := wait("old", home, time.Duration(i)*time.Millisecond); got != 0 {
			t.Fatalf("the same wrong token is told to wait %v", got)
		}
	}
	for i := range mostGuesses - 1 {
		if got := wait(strings.Repeat("x", i+1), home, 0); got != 0 {
			t.Fatalf("guess %d is told to wait %v", i, got)
		}
	}
	for _, c := range []struct {
		secret string
		from   netip.Addr
		after  time.Duration
		want   time.Duration
	}{
		{"another", home, 0, guessEvery},
		{"b", home, time.Second, guessEvery - time.Second}, // else the limit would be none
		{"old", home, 0, 0},
		{"a", home, 0, -1},
		{"b", netip.MustParseAddr("192.0.2.2"), 0, -1},
		{"another", home, guessEvery, 0},
		{"one more", home, guessEvery, guessEvery},
		{"b", home, time.Hour, -1},
	} {
		if got := wait(c.secret, c.from, c.after); got != c.want {
			t.Errorf("%q from %v after %v: %v, want %v", c.secret, c.from, c.after, got, c.want)
		}
	}
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::ffff:1%eth0")
	if network(a) != network(b) || network(netip.MustParseAddr("::ffff:192.0.2.1")) != home {
		t.Error("addresses of one network are not one")
	}
}

func TestAddressesAreBounded(t *testing.T) {
	g := NewGuard(nil)
	from := home
	for range mostAddresses + 1 {
		from = from.Next()
		g.Identify([]byte("x"), from, start)
	}
	if n := len(g.attempts.from); n > mostAddresses*9/10+1 || n < mostAddresses/2 {
		t.Errorf("%d addresses are remembered", n)
	}
}

// What New makes, ReadFile reads; the file has no token in it.
func TestFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "tokens")
	secret, line, err := New("ci", []string{"lock", "read"}, []string{"build/"})
	if err != nil || strings.Contains(line, secret) {
		t.Fatal(line, err)
	}
	if err := os.WriteFile(name, []byte("# who may\n\n"+line+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := ReadFile(name)
	if err != nil || len(tokens) != 1 {
		t.Fatal(tokens, err)
	}
	c, err := NewGuard(tokens).Identify([]byte(secret), home, start)
	if err != nil || c.Name() != "ci" || !c.May(Lock|Read, []byte("build/1")) || c.May(Lock, []byte("other")) || c.Has(Operate) {
		t.Errorf("%v, %v", c, err)
	}
}

func TestBadFiles(t *testing.T) {
	hash := strings.Repeat("ab", 32)
	good := `{"name":"ci","scopes":["lock"],"sha256":"` + hash + `"}`
	for text, want := range map[string]string{
		good:                                        "",
		good + "\n" + good:                          "line 2: duplicate of the token on line 1",
		"\nci lock":                                 "line 2: not an object",
		good + good:                                 "line 1: more than one object",
		strings.Replace(good, "ci", "", 1):          `name ""`,
		strings.Replace(good, "ci", "a b", 1):       `name "a b"`,
		strings.Replace(good, "ci", "token", 1):     "reserved for HOLDFAST_AUTH_TOKEN",
		strings.Replace(good, `["lock"]`, `[]`, 1):  "no scope",
		strings.Replace(good, "lock", "admin", 1):   `scope "admin"`,
		strings.Replace(good, "scopes", "scope", 1): `unknown field "scope"`,
		strings.Replace(good, hash, hash[2:], 1):    "sha256: must be 64 hex digits",
		strings.Replace(good, `"sha256"`, `"prefixes":[""],"sha256"`, 1): `prefix ""`,
		strings.Repeat("x", 10): "line 1",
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
		for line := range strings.Lines(parse.Text(text)) {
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
		g := NewGuard([]Token{token("ci", "secret", Lock)})
		caller, _ := g.Identify([]byte("secret"), home, start)
		tokens, err := Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		g.Replace(tokens)
		if _, err := g.Identify([]byte("secret"), home, start); err == nil || !caller.Revoked() {
			t.Errorf("%q: the token still works", text)
		}
	}
}
