package ui_test

import (
	"os"
	"testing"

	"holdfast/internal/web/browsertest"
)

func TestMain(m *testing.M) { os.Exit(browsertest.StopAfter(m).Run()) }

// browserTab adds this package's helpers to a browsertest.Tab.
type browserTab struct{ *browsertest.Tab }

// openTab opens a browser tab on the fixture's server.
func openTab(t *testing.T, s *fixture, steps ...browsertest.Step) browserTab {
	t.Helper()
	return browserTab{browsertest.Open(t, s.url, steps...)}
}

func evalJS[T any](b browserTab, expression string) T {
	b.T.Helper()
	return browsertest.Eval[T](b.Tab, expression)
}
