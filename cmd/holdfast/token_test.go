package main

import (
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
