package cli

import (
	"strings"
	"testing"
)

func TestParseTicket(t *testing.T) {
	for _, s := range []string{"", "0", strings.Repeat("0", 32), strings.Repeat("a", 31), strings.Repeat("a", 33), strings.Repeat("g", 32), strings.Repeat("a", 1000)} {
		if got, err := ParseTicket(s); err == nil {
			t.Errorf("%q: %x; want an error", s, got)
		}
	}
}
