package parse

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretPathIsQuotedOnlyIfItsDirectoryExists(t *testing.T) {
	dir := t.TempDir()
	for name, want := range map[string]bool{
		filepath.Join(dir, "tokenz"): true, filepath.Join(dir, "none", "tokenz"): false,
		"tokenz": false, "./tokenz": false, "/tokenz": false, "//tokenz": false, "/tokenz/": false,
	} {
		if err := CheckSecretPath(name); err == nil || strings.Contains(err.Error(), "tokenz") != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
