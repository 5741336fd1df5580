//go:build linux

package docs

import (
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

var cliReferencePages = []string{repoRoot + "/docs/reference/cli.md", repoRoot + "/docs/reference/run.md"}

// varyingOutputPattern matches tickets, versions, and numbers with their units: times, addresses and tokens.
var varyingOutputPattern = regexp.MustCompile(`\b([0-9a-f]{32}|v\d\S*|dev\b\S*|(\d[\d.:-]*(µs|ms|s|m|h)?)+)`)

func outputShape(text string) string {
	return strings.Join(strings.Fields(varyingOutputPattern.ReplaceAllString(text, "#")), " ")
}

// expectTranscript repeats each command of a console block until it prints what the block shows,
// apart from numbers and spacing.
func (r *reader) expectTranscript(block string) {
	r.t.Helper()
	for _, exchange := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want, _ := strings.Cut(exchange, "\n")
		var got string
		if !harness.Eventually(func() bool {
			p := r.start("exec 2>&1; " + command)
			p.Wait()
			got = p.Log.Text()
			return outputShape(got) == outputShape(want)
		}) {
			r.t.Errorf("%s printed\n%s\nbut the page shows\n%s", command, got, want)
		}
	}
}

func TestCLIReferenceOutput(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	r := newReader(t, cliReferencePages[0])
	r.env = append(r.env, "HOLDFAST_ADDRS="+harness.StartServer(t, harness.Holdfastd).NativeAddr)
	r.start("holdfast acquire jobs/report --owner web-1 --lease 10m").expectExit(0)
	r.start("holdfast acquire jobs/report --lease=30s --owner web-2 --wait 30m")
	for _, page := range cliReferencePages {
		for _, b := range codeBlocks(t, page) {
			if b.language == "console" {
				r.expectTranscript(b.text)
			}
		}
	}
}
