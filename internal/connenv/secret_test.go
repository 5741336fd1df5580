package connenv

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTokenFileIsReadAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(content string) {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old\n")
	t.Chdir(filepath.Dir(file))
	token, err := TokenFile("token")
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"in another directory", func() { t.Chdir(t.TempDir()) }, "old"},
		{"rotated", func() { write("\ufeffnew\r\n") }, "new"},
		{"truncated", func() { write("") }, "new"},
		{"removed", func() { os.Remove(file) }, "new"},
		{"restored", func() { write("newer") }, "newer"},
	} {
		if step.change(); token() != step.want {
			t.Errorf("%s: got %q, want %q", step.name, token(), step.want)
		}
	}
}
