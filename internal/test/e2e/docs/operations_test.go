//go:build linux

package docs

import (
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

const onCallPage = repoRoot + "/docs/running/on-call.md"

// transcriptMasks hide what differs between two runs of a command. They are applied in order.
var transcriptMasks = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(` {2,}`), "  "},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`), "TIME"},
	{regexp.MustCompile(`(\d+\.){3}\d+:\d+`), "ADDRESS"},
	{regexp.MustCompile(`\b([\d.]+(ms|s|m))+\b`), "DURATION"},
	{regexp.MustCompile(`(?m)(  \d+)+$`), "  NUMBERS"},
	{regexp.MustCompile(`term \d+`), "term N"},
	// The reason for a role depends on which node won the first election.
	{regexp.MustCompile(`  [a-z][a-z, -]+  http:`), "  REASON  http:"},
}

func maskTranscript(text string) string {
	for _, mask := range transcriptMasks {
		text = mask.pattern.ReplaceAllString(text, mask.replacement)
	}
	return text
}

// awaitTranscript repeats the command of the console block that contains text, until it prints the
// rest of that block.
func (r *reader) awaitTranscript(text string) {
	r.t.Helper()
	command, shown, _ := strings.Cut(strings.TrimPrefix(r.block(text), "$ "), "\n")
	var out []byte
	if !harness.Eventually(func() bool {
		out, _ = r.shell(command).CombinedOutput()
		return maskTranscript(string(out)) == maskTranscript(shown)
	}) {
		r.t.Fatalf("%s prints\n%s\nbut the page shows\n%s", command, out, shown)
	}
}

func TestOnCallStatus(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	r, c := newReader(t, onCallPage), harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_TAKEBACK_DELAY=0")
	var addrs []string
	for _, n := range c.Nodes {
		n.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
		addrs = append(addrs, n.HTTPAddr)
	}
	r.env = append(r.env, "HOLDFAST_HTTP_ADDRS="+strings.Join(addrs, ","))
	nodes := c.Start(t)
	harness.AwaitReady(t, nodes)
	r.awaitTranscript("Healthy:")
}

func newOnCallReader(t *testing.T) *reader {
	harness.Slow(t)
	r := newReader(t, onCallPage)
	r.env = append(r.env, "HOLDFAST_ADDRS="+harness.StartServer(t, harness.Holdfastd).NativeAddr)
	return r
}

func TestOnCallWhy(t *testing.T) {
	t.Parallel()
	r := newOnCallReader(t)
	r.installJobs("job")
	// With these leases, both holders soon show an extension.
	backup := r.start("holdfast run db/main --owner backup --lease 9s -- job").expect("working")
	export := r.start("holdfast run reports/daily --owner export --lease 9s -- holdfast run db/main -- true")
	r.awaitOutput("holdfast why export", "export has waited")
	report := r.start("holdfast run reports/daily --owner report -- true")
	r.awaitTranscript("holdfast why")

	backup.finish()
	export.expectExit(0)
	report.expectExit(0)
}

func TestOnCallHistory(t *testing.T) {
	t.Parallel()
	r := newOnCallReader(t)
	r.start("holdfast run billing/run --owner cron@web-1 -- true").expectExit(0)
	r.start("holdfast acquire billing/run --owner cron@web-2 --lease 1h").expectExit(0)
	r.start("holdfast run billing/run --owner cron@web-3 --wait 3s -- true").expectExit(75)
	r.start("holdfast force-release billing/run --reason gone --yes").expectExit(0)
	r.awaitTranscript("holdfast history")
}
