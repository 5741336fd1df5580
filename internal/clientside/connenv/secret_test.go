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
	token, err := TokenFile("token", UTF8)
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
		{"saved as UTF-16", func() { write("\xff\xfen\x00") }, "new"},
		{"removed", func() { os.Remove(file) }, "new"},
		{"restored", func() { write("newer") }, "newer"},
	} {
		if step.change(); token() != step.want {
			t.Errorf("%s: got %q, want %q", step.name, token(), step.want)
		}
	}
}

func TestTokenFileInAnotherEncodingIsRefused(t *testing.T) {
	for name, content := range map[string]string{
		"UTF-16":                           "\xff\xfes\x003\x00",
		"UTF-16 without a byte order mark": "s\x003\x00",
		"Latin-1":                          "s3cr\xe9t",
	} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		want := "read auth token: " + file + " holds no usable auth token: save the file as UTF-8"
		if _, err := TokenFile(file, UTF8); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}

func TestKeyInPlaceOfItsPathIsNotPrinted(t *testing.T) {
	_, err := TLSFlags{Cert: "c.pem", Key: "-----BEGIN PRIVATE KEY-----\ns3cret"}.Read(func(string) string { return "" }, UTF8)
	if err == nil || !strings.Contains(err.Error(), "--tls-key: PEM text") || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v", err)
	}
}
