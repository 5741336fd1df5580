package ui_test

import (
	"strings"
	"testing"

	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

// A certificate warning has its own line below the health line. Names in it stay text.
func TestCertificateWarning(t *testing.T) {
	for warning, want := range map[string]string{"": "", "valid for <b>n2</b>": "Warning for n1:</strong> valid for &lt;b&gt;n2&lt;/b&gt;"} {
		s := newFixture(t, func(c *web.Config) {
			c.UI.Certificate = func() ui.Certificate { return ui.Certificate{Warning: warning} }
		})
		_, page := doRequest(t, s, "GET", "/ui/locks", nil)
		if !strings.Contains(page, "Healthy:") || !strings.Contains(page, want) || strings.Contains(page, "Warning for") != (want != "") {
			t.Errorf("warning %q: want Healthy and %q in:\n%s", warning, want, page)
		}
	}
}
