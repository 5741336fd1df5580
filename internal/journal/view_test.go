package journal

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestViewIgnoresLaterWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), journalName)
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	view := NewView(filepath.Dir(path))
	defer view.Close()
	write("first, second")
	f, err := view.Open(journalName)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(f); string(text) != "first" || err != nil {
		t.Errorf("read %q, error %v", text, err)
	}
}
