package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenWarnsAboutLiteralPrefixes(t *testing.T) {
	for prefix, warns := range map[string]bool{"build/": false, "build/*": true, "a/,b/": true} {
		file := filepath.Join(t.TempDir(), "tokens")
		o := runCLI(t.Context(), nil, "token", "josé", "--scope", "lock", "--prefix", prefix, "--file", file)
		if o.code != 0 || strings.Contains(o.stderr, "matched literally") != warns || !strings.Contains(mustReadFile(t, file), `["`+prefix+`"]`) {
			t.Errorf("%s: %+v", prefix, o)
		}
	}
}
