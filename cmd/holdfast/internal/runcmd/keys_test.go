package runcmd

import (
	"strings"
	"testing"
)

func TestUnescapeKeys(t *testing.T) {
	for value, want := range map[string]string{
		"dev/a-b": "dev/a-b", `a\b`: `a\b`, `\a`: `\a`, `a\,b\,c`: "a,b,c", `a\\,b`: `a\,b`, `\--try`: "--try", `\\-a`: `\-a`, `\-a\,b`: "-a,b",
	} {
		keys := []string{value}
		if err := unescapeKeys(keys); err != nil || keys[0] != want {
			t.Errorf("%s: %q, %v; want %q", value, keys[0], err, want)
		}
	}
	for value, advice := range map[string]string{"a,b": `'a\,b'`, "a,": `'a\,'`, `a\,b,c`: "looks like a list", "--try": `'\--try'`, "-a,b": `'\-a\,b'`} {
		if err := unescapeKeys([]string{"first", value}); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: %v; want an error with %s", value, err, advice)
		}
	}
}
