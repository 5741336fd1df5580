package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenWarnsAboutALiteralFileName(t *testing.T) {
	for name, warns := range map[string]bool{"tokens": false, "$TOKENS": true} {
		o := runCLI(t.Context(), nil, "token", "ci", "--scope", "lock", "--file", filepath.Join(t.TempDir(), name))
		if o.code != 0 || strings.Contains(o.stderr, name+`" is used literally`) != warns {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

func TestTokenWarnsAboutLiteralPrefixes(t *testing.T) {
	for prefix, warns := range map[string]bool{"build/": false, "build/*": true, "a/,b/": true, "$TEAM/": true} {
		file := filepath.Join(t.TempDir(), "tokens")
		o := runCLI(t.Context(), nil, "token", "josé", "--scope", "lock", "--prefix", prefix, "--file", file)
		if o.code != 0 || strings.Contains(o.stderr, "matched literally") != warns || !strings.Contains(mustReadFile(t, file), `["`+prefix+`"]`) {
			t.Errorf("%s: %+v", prefix, o)
		}
	}
}

// tokenLine returns a valid line of a tokens file, without a line ending.
func tokenLine(name string, number int) string {
	return fmt.Sprintf(`{"name":%q,"scopes":["lock"],"sha256":"%064x"}`, name, number)
}

func tokenLines(count int) (text string) {
	for i := range count {
		text += tokenLine(fmt.Sprint("team-", i), i) + "\n"
	}
	return text
}

func TestTokenWritesOnlyAFileThatANodeAccepts(t *testing.T) {
	for name, c := range map[string]struct{ content, refusal string }{
		"room for one": {tokenLines(999), ""},
		"full":         {tokenLines(1000), "the limit is 1000"},
		"almost 4 MiB": {"#" + strings.Repeat("x", 4<<20-50) + "\n", "4194304 bytes"},
	} {
		file := tempFileWith(t, c.content)
		o := runCLI(t.Context(), nil, "token", "one-more", "--scope", "lock", "--file", file)
		refused := c.refusal != ""
		if (o.code != 0) != refused || (o.stdout == "") != refused || (mustReadFile(t, file) == c.content) != refused || !strings.Contains(o.stderr, c.refusal) {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

func TestTokenList(t *testing.T) {
	file := tempFileWith(t, "# clients\n"+tokenLine("ci", 1)+"\n")
	runCLI(t.Context(), nil, "token", "lab", "--scope", "lock,read", "--prefix", "a/", "--prefix", "b\x1b", "--file", file)
	want := "NAME  SCOPES      PREFIXES\nci    lock        all keys\nlab   lock, read  \"a/\" \"b\\x1b\"\n"
	if o := runCLI(t.Context(), nil, "token", "--list", "--file", file); o.code != 0 || o.stdout != want {
		t.Errorf("%+v", o)
	}
	if o := runCLI(t.Context(), nil, "token", "--list", "--file", file+".missing"); o.code != exitFailure {
		t.Errorf("a missing file: %+v", o)
	}
}

func TestTokenRevokeRemovesOnlyThatName(t *testing.T) {
	ci, rotated, other := tokenLine("ci", 1), tokenLine("ci", 2), tokenLine("ci-2", 3)
	for name, c := range map[string]struct{ before, after string }{
		"comments":       {"# ci\n" + ci + "\n\n  " + other + "\n#" + ci + "\n" + rotated, "# ci\n\n  " + other + "\n#" + ci + "\n"},
		"Windows":        {"\ufeff" + ci + "\r\n" + other + "\r\n", other + "\r\n"},
		"bare returns":   {other + "\r" + ci + "\r# end", other + "\r# end"},
		"the last":       {"# HOLDFAST_NODE=n1 reads this\n" + ci + "\n", "# HOLDFAST_NODE=n1 reads this\n"},
		"over the limit": {tokenLines(1000) + tokenLine("ci", 1000), tokenLines(1000)},
	} {
		file := tempFileWith(t, c.before)
		o := runCLI(t.Context(), nil, "token", "ci", "--revoke", "--file", file)
		if after := mustReadFile(t, file); o.code != 0 || after != c.after {
			t.Errorf("%s: %+v, and the file has %.300q", name, o, after)
		}
	}
}

func TestTokenRefusalChangesNothing(t *testing.T) {
	valid := tokenLine("ci", 1) + "\n"
	for _, c := range []struct{ content, args, want string }{
		{valid, "c --revoke", `no token with the name "c"`},
		{valid + "notes\n", "ci --revoke", "line 2"},
		{valid, "--revoke", "NAME is missing"},
		{valid, "ci --list", "unexpected argument"},
		{valid, "--list --revoke", "list revoke"},
		{valid, "ci --revoke --scope lock", "revoke scope"},
		{valid, "ci --revoke --prefix a/", "prefix revoke"},
	} {
		file := tempFileWith(t, c.content)
		o := runCLI(t.Context(), nil, strings.Fields("token --file "+file+" "+c.args)...)
		if o.code != exitFailure || !strings.Contains(o.stderr, c.want) || mustReadFile(t, file) != c.content {
			t.Errorf("%s: %+v", c.args, o)
		}
	}
}
