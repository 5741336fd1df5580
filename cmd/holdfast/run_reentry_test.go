//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// nestedScript replaces "@" in a script with the path of holdfast.
func nestedScript(script string) string { return strings.ReplaceAll(script, "@", holdfast.Path()) }

func TestWaitForAnEnclosingRunIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ outer, script string }{
		"run":              {"job", "@ run job -q -- true"},
		"acquire":          {"job", "@ acquire job --lease 1m"},
		"two levels up":    {"job", "@ run other -- @ run job -- true"},
		"second outer key": {"other --also-key job", "@ run job -- true"},
		"second inner key": {"job", "@ run a --also-key job -- true"},
		"reader in writer": {"job", "@ run job --shared -- true"},
		"writer in reader": {"job --shared", "@ run job -- true"},
		"one slot":         {"job --slots 1", "@ run job --slots 1 -- true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			o := s.startScript(c.outer, nestedScript(c.script)).wantExit(exitFailure)
			if !strings.Contains(o.stderr, `an enclosing run holds "job"`) {
				t.Errorf("%+v", o)
			}
			s.wantFree("job")
		})
	}
}

func TestNestedWaitThatCanEndIsAllowed(t *testing.T) {
	t.Parallel()
	elsewhere := startServer(t)
	for name, c := range map[string]struct {
		outer, script string
		code          int
	}{
		"limited wait":    {"job", "@ run job --wait 10ms -- true", exitNotAcquired},
		"two readers":     {"job --shared", "@ run job --shared -- true", 0},
		"semaphore":       {"job --slots 2", "@ run job --slots 2 -- true", 0},
		"another cluster": {"job", "@ run job --addr " + elsewhere.nativeAddr + " -- true", 0},
		"lost lock":       {"job --on-lost ignore", "@ release job $HOLDFAST_FENCING_TOKEN && @ run job -- true", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			startServer(t).startScript(c.outer, nestedScript(c.script)).wantExit(c.code)
		})
	}
}

// The finished run's grant is still there, because of --hold-at-least.
func TestDaemonOfAFinishedRunWaitsForItsKey(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	file := filepath.Join(t.TempDir(), "holds")
	s.startScript("job --hold-at-least 10m", `printf %s "$_HOLDFAST_RUN_HOLDS" >`+file).wantExit(0)
	holds, err := os.ReadFile(file)
	if err != nil || len(holds) == 0 {
		t.Fatalf("%q, %v", holds, err)
	}
	daemon := s.startScript("other", nestedScript("_HOLDFAST_RUN_HOLDS='"+string(holds)+"' @ run job -q -- true"))
	s.awaitWaiters("job", 1)
	s.mustRunCLI("force-release", "job", "--reason", "test", "--yes")
	daemon.wantExit(0)
}

func TestRefusedWaitLeavesTheLeaseAlone(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.startScript("job", nestedScript("@ run job -q -- true; "+waitForever)).wantLine("ready")
	if left := float64(s.holderOf("job").Lease); left > 30 {
		t.Errorf("%v s of a lease of 30 s are left", left)
	}
}
