package connenv

import "testing"

func TestUTF8(t *testing.T) {
	if got, want := UTF8([]byte("\ufeffa\r\nb\rc\n")), "a\nb\nc\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
