//go:build unix

package main

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The deadlock search follows owner labels, so all locks of one job need the same one.
func TestNestedCommandsInheritTheOwner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		outer, inner []string
		want         string // owner of the inner locks; empty = that of the outer lock
	}{
		"default":       {},
		"outer --owner": {outer: []string{"--owner", "nightly job"}, want: "nightly job"},
		"inner --owner": {inner: []string{"--owner", "step"}, want: "step"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			p := s.startRun("a", slices.Concat(c.outer, []string{"--", holdfast.Path(), "run", "b"}, c.inner,
				shellArgs(`"$0" acquire c --lease=10m >/dev/null; `+waitForever), []string{holdfast.Path()})...)
			p.wantLine("ready")
			if c.want == "" {
				c.want = s.holderOf("a").Owner
			}
			for _, key := range []string{"b", "c"} {
				if got := s.holderOf(key).Owner; got != c.want {
					t.Errorf("%q is held by %q; want %q", key, got, c.want)
				}
			}
		})
	}
}

func TestInvalidInheritedOwner(t *testing.T) {
	t.Parallel()
	o := runCLI(t.Context(), []string{"_HOLDFAST_RUN_OWNER=" + strings.Repeat("x", 1000)}, "acquire", "job", "--lease=30s", "--addr", startServer(t).nativeAddr)
	if o.code != exitFailure || !strings.Contains(o.stderr, "_HOLDFAST_RUN_OWNER: owner") {
		t.Errorf("exit code %d: %s", o.code, o.stderr)
	}
}

// holdfastd refuses to start with a variable that resembles one of its settings.
func TestServerAcceptsTheEnvironmentOfRun(t *testing.T) {
	t.Parallel()
	startServer(t).startRun("a", "--also-key", "b", "--", "env", harness.StateEnv(t), holdfastd.Path(), "--check-config").wantExit(0)
}
