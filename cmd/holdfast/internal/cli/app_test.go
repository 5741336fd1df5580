package cli

import (
	"errors"
	"strings"
	"testing"
)

// A server's error text cannot control the terminal.
func TestErrorsArePrintable(t *testing.T) {
	var stderr strings.Builder
	a := NewApp("test", nil, nil, &stderr)
	a.ReportError(errors.New("n1: \x1b]0;title\x07 gone\n\tas said"))
	if want := "holdfast: n1: \\u001b]0;title\\u0007 gone\n\tas said\n"; stderr.String() != want {
		t.Errorf("%q; want %q", stderr.String(), want)
	}
}

func TestVerboseLogEscapesUnprintable(t *testing.T) {
	var stderr strings.Builder
	a := NewApp("test", nil, nil, &stderr)
	a.Verbose = true
	a.logger().Info("lost", "key", "a\x7f", "owner", "b\u202e\x1b")
	if want := `key=a\u007f owner="b\u202e\x1b"`; !strings.Contains(stderr.String(), want) {
		t.Errorf("got %q, want %q", stderr.String(), want)
	}
}
