//go:build unix

package config

import (
	"maps"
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

// check-service can read a file that the sandbox hides from the service, so it must know them all.
func TestFilesListsEveryKindOfFile(t *testing.T) {
	settings, token := writeTempFile(t, "HOLDFAST_UI=off\n"), writeTempFile(t, "only-for-this-test\n")
	s := loadArgs(t, []string{"--config", settings},
		"HOLDFAST_AUTH_TOKEN_FILE="+token, "HOLDFAST_TLS_CA=/root/ca.crt", "HOLDFAST_DATA_DIR="+t.TempDir())
	want := map[string]string{"--config": settings, "HOLDFAST_AUTH_TOKEN_FILE": token, "HOLDFAST_TLS_CA": "/root/ca.crt"}
	if got := s.Files(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
