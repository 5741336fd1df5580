//go:build linux

package docs

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// followGitHubStep lints the CI guide's step, and runs it with the guide's deploy script.
func followGitHubStep(t *testing.T, r *reader, host string) {
	harness.Need(t, "ssh-agent")
	step := r.block("- name:", "locks.example.com", host)
	lint := exec.Command("go", "tool", "-modfile=tools/actionlint/go.mod", "actionlint", "-")
	lint.Dir = repoRoot
	lint.Stdin = strings.NewReader("on: push\njobs:\n  deploy:\n    runs-on: ubuntu-latest\n    steps:" + strings.ReplaceAll("\n"+step, "\n", "\n      "))
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("actionlint: %v\n%s", err, out)
	}

	r.writeFile("deploy.sh", r.block("ssh-agent"))
	r.writeFile("make", "#!/bin/sh\nssh-add -l && exit $CODE\n")
	r.start("ssh-keygen -q -t ed25519 -N '' -f key").expectExit(0)
	script := "unset HOLDFAST_AUTH_TOKEN_FILE\nexport DEPLOY_KEY=$(cat key) GITHUB_RUN_ID=7\n"
	for _, m := range regexp.MustCompile(`(HOLDFAST_\w+): (.*)`).FindAllStringSubmatch(step, -1) {
		script += "export " + m[1] + "=" + strings.ReplaceAll(m[2], "${{ secrets.HOLDFAST_AUTH_TOKEN }}", "$(cat ci.token)") + "\n"
	}
	_, command, _ := strings.Cut(step, "run: ")
	r.start("export CODE=3\n" + script + command).expectExit(3)
	r.start("export CODE=0\n" + script + command).expectExit(0)

	// run passes a SIGINT to the script alone, as this make does.
	r.writeFile("make", "#!/bin/sh\nkill -INT $PPID\n")
	r.start(script + command).expectExit(128 + int(syscall.SIGINT))
}

// writeTimerFiles writes the cron guide's units, for a user that exists, and the commands that enable them.
func writeTimerFiles(r *reader, replacements ...string) {
	r.writeFile("sync-orders.service", r.block("[Service]", append(replacements, "User=jobs", "User=daemon")...))
	r.writeFile("sync-orders.timer", r.block("[Timer]"))
	r.writeFile("enable.sh", r.block("systemctl enable"))
	r.start("chmod 644 sync-orders.*").expectExit(0)
}

// verifyTimerUnits only lints the units. TestTimerUnderSystemd runs them.
func verifyTimerUnits(t *testing.T, r *reader) {
	harness.Need(t, "systemd-analyze")
	writeTimerFiles(r, "=holdfast", "="+harness.Holdfast.Path())
	if out := r.start("systemd-analyze verify --man=no ./sync-orders.*").expectExit(0); strings.Contains(out, "sync-orders") {
		t.Errorf("systemd-analyze verify: %s", out)
	}
}

// No test can wait for the holds of the five-minute jobs, so this one reads them: most of the period,
// and a limit for a job that hangs.
func TestScheduledSamplesHaveBothHolds(t *testing.T) {
	for _, s := range []struct{ page, block, minimum, maximum string }{
		{"docs/guides/cron.md", "*/5 ", "--hold-at-least 4m ", "--max-hold 1h "},
		{"docs/guides/cron.md", "[Service]", "--hold-at-least 4m ", "--max-hold 1h "},
		{"docs/reference/clients.md", "hold_at_least", "hold_at_least=240,", "max_hold=3600,"},
		{"docs/reference/client-go.md", "WithHoldAtLeast", "WithHoldAtLeast(4*time.Minute)", "WithMaxHold(time.Hour)"},
		{"clients/js/README.md", "setInterval", "holdAtLeastMs: 240_000,", "maxHoldMs: 3_600_000 "},
	} {
		text := newReader(t, filepath.Join(repoRoot, s.page)).block(s.block)
		if !strings.Contains(text, s.minimum) || !strings.Contains(text, s.maximum) {
			t.Errorf("%s: want %q and %q in\n%s", s.page, s.minimum, s.maximum, text)
		}
	}
}

func TestTimerUnderSystemd(t *testing.T) {
	t.Parallel()
	harness.FullTier(t)
	harness.NeedRoot(t, "namespaces for systemd")
	r := newReader(t, guidesDir+"/cron.md")
	writeTimerFiles(r)
	script, err := filepath.Abs("testdata/timer.sh")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := r.shell("unshare --net --mount --pid --fork --kill-child --mount-proc " + shellQuote(script)).CombinedOutput(); err != nil {
		t.Errorf("%v, after\n%s", err, out)
	}
}
