package connenv

import (
	"os"
	"path/filepath"
	"strings"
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

func TestKeyInPlaceOfItsPathIsNotPrinted(t *testing.T) {
	_, err := TLSFlags{Cert: "c.pem", Key: "-----BEGIN PRIVATE KEY-----\ns3cret"}.Config(func(string) string { return "" })
	if err == nil || !strings.Contains(err.Error(), "--tls-key: PEM text") || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v", err)
	}
}
