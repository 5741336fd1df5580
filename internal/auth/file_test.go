package auth

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/base/textfile"
)

// entryLine returns a line of a tokens file. scopes and prefixes are the insides of JSON arrays.
func entryLine(name, scopes, prefixes, secret string) string {
	return fmt.Sprintf(`{"name":%q,"scopes":[%s],"prefixes":[%s],"sha256":"%x"}`+"\n", name, scopes, prefixes, HashOf([]byte(secret)))
}

// Each rule of the file refuses a line that narrowly breaks it, for that reason, and accepts one that
// narrowly keeps it.
func TestEachRuleOfTheFile(t *testing.T) {
	good := entryLine("a", `"lock"`, "", "s")
	named := func(name string) string { return entryLine(name, `"lock"`, "", "s") }
	limited := func(prefixes string) string { return entryLine("a", `"lock"`, prefixes, "s") }
	quoted := func(n int) string { return `"` + strings.Repeat("p", n) + `"` }
	tokens := func(n int) (text string) {
		for i := range n {
			text += entryLine("a", `"lock"`, "", fmt.Sprint(i))
		}
		return text
	}
	for _, c := range []struct{ accepted, refused, reason string }{
		{named(strings.Repeat("é", 32)), named(strings.Repeat("é", 32) + "a"), "1 to 64 bytes of letters"},
		{named("a.-_@/1"), named("a b"), `line 1: name "a b": must be 1 to 64 bytes of letters`},
		{named(" a "), named(" "), `line 1: name "": must be 1 to 64 bytes`},
		{named("tokens"), named("token"), `line 1: name "token": reserved`},
		{entryLine("a", `" Lock ","read"`, "", "s"), entryLine("a", `"lock","reads"`, "", "s"), `line 1: scope "reads"`},
		{good, entryLine("a", "", "", "s"), "line 1: no scope"},
		{limited(strings.Repeat(`"p",`, 99) + `"p"`), limited(strings.Repeat(`"p",`, 100) + `"p"`), "line 1: 101 prefixes; the limit is 100"},
		{limited(`"p",` + quoted(1)), limited(`"p",` + quoted(0)), `line 1: prefix "": must be 1 to 1024 bytes`},
		{limited(quoted(1024)), limited(quoted(1025)), "1 to 1024 bytes"},
		{good, strings.Replace(good, `"}`, `00"}`, 1), "line 1: sha256: must be 64 hex digits"},
		{good, strings.Replace(good, `"}`, `x"}`, 1), "line 1: sha256: must be 64 hex digits"},
		{good, strings.Replace(good, "prefixes", "prefix", 1), `line 1: not an object in the format of 'holdfast token': json: unknown field "prefix"`},
		{good, strings.Replace(good, "}", "}{}", 1), "line 1: more than one object"},
		{"\n # a comment\n" + good, "\n a comment\n" + good, "line 2: not an object"},
		{good + entryLine("a", `"lock"`, "", "other"), "\n" + good + named("b"), "line 3: duplicate of the token on line 2"},
		{tokens(MaxTokens), tokens(MaxTokens + 1), "line 1001: 1001 tokens; the limit is 1000"},
	} {
		if got, err := Parse([]byte(c.accepted)); err != nil || len(got) != strings.Count(c.accepted, "sha256") {
			t.Errorf("%.200s: %d tokens, %v", c.accepted, len(got), err)
		}
		if got, err := Parse([]byte(c.refused)); err == nil || got != nil || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%.200s: %d tokens, %v; want %q", c.refused, len(got), err, c.reason)
		}
	}
}

// A new token is random, and its entry has its rights but not its secret.
func TestNew(t *testing.T) {
	secret, entry, err := New("ci", []string{"lock", "read"}, []string{"a/"})
	other, _, _ := New("ci", []string{"lock", "read"}, []string{"a/"})
	if err != nil || secret == other || len(secret) != len("holdfast_")+43 || strings.Contains(entry, secret[len("holdfast_"):]) {
		t.Fatalf("%q and %q, with the entry %s: %v", secret, other, entry, err)
	}
	want := []Token{{Name: "ci", Hash: HashOf([]byte(secret)), Rights: Rights{Lock | Read, []string{"a/"}}}}
	if got, err := Parse([]byte(entry)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s is %+v, %v", entry, got, err)
	}
	if secret, entry, err := New("ci", []string{"lock"}, []string{"a\xff"}); err == nil || secret+entry != "" || !strings.Contains(err.Error(), "of UTF-8") {
		t.Errorf("with an invalid prefix: %q, %q, %v", secret, entry, err)
	}
}

func TestReadFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	if _, err := ReadFile(path, textfile.Decode); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	good := entryLine("a", `"lock"`, "", "s")
	for text, want := range map[string]string{
		good + strings.Repeat(" ", MaxFileBytes-len(good)):   "1 <nil>",
		good + strings.Repeat(" ", MaxFileBytes-len(good)+1): "0 " + path + " is not a file of at most 4194304 bytes",
		good + good: "0 " + path + ", line 2: duplicate of the token on line 1",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if tokens, err := ReadFile(path, textfile.Decode); fmt.Sprint(len(tokens), " ", err) != want {
			t.Errorf("got %d tokens and %v, want %s", len(tokens), err, want)
		}
	}
}

func TestPrefixWarnings(t *testing.T) {
	got := PrefixWarnings([]string{"a/", "a/*", "a,b", "a b", "a ", "a\ufffd", "$TEAM/", "'a/'", "a$", "{a}#1"})
	want := []string{
		`prefix "a/*" is matched literally: * is not a wildcard; a prefix already covers every key that starts with it`,
		`prefix "a,b" is matched literally: a comma does not separate prefixes; give --prefix once for each`,
		`prefix "a " is matched literally: the white space is part of it`,
		"prefix \"a\ufffd\" is matched literally: it has a replacement character; save the file as UTF-8",
		`prefix "$TEAM/" is matched literally: variables and commands are not expanded`,
		`prefix "'a/'" is matched literally: the quotes are part of it`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
