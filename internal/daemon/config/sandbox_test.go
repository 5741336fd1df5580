//go:build unix

package config

import (
	"os"
	"path/filepath"
	"testing"
)

// A sandbox applies to where a link leads, not to where it is.
func TestWithinFollowsSymbolicLinks(t *testing.T) {
	allowed, elsewhere := t.TempDir(), t.TempDir()
	link := filepath.Join(allowed, "link")
	if err := os.Symlink(elsewhere, link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path, dir string
		want      bool
	}{
		{link, elsewhere, true},
		{link + "/not/created", elsewhere, true},
		{link + "/data", allowed, false},
		{elsewhere + "/data", link, true},
		{allowed + "2", allowed, false},
	} {
		if got := Within(c.path, c.dir); got != c.want {
			t.Errorf("Within(%q, %q) = %t", c.path, c.dir, got)
		}
	}
}
