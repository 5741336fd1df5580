//go:build linux

package compat

import (
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// A node that restarts without data copies the history of its peers, whether or not each side records
// slot numbers, and the current CLI reads it.
func TestHistoryInAMixedCluster(t *testing.T) {
	lacksSlots := func(v version) bool { return v.hasWeights() && !v.hasSource("internal/web/ui/slots.go") }
	forReleases(t, lastInGate(releasesWhere(lacksSlots)), func(t *testing.T, released version) {
		nodes := newCluster(t, ackMode, "HOLDFAST_CLUSTER_SECRET=a-secret-for-tests")
		for i, v := range []version{currentVersion, currentVersion, released} {
			nodes[i].start(v)
		}
		awaitSync(nodes)
		awaitClusterVersion(nodes, released.maxClusterVersion())
		token := nodes[0].post(http.StatusOK, "/v1/acquire?key=gpu&slots=4&weight=2")
		nodes[0].post(http.StatusOK, "/v1/release?key=gpu&token=%d", token)

		history := func(n *node, flags ...string) (string, error) {
			return commandOutput("", append([]string{currentVersion.cliPath(), "history", "--local", "--http", "http://" + n.httpAddr}, flags...)...)
		}
		replace := func(n *node, v version, pattern string) {
			n.stop(syscall.SIGTERM)
			n.start(v, "HOLDFAST_DATA_DIR="+t.TempDir())
			harness.Poll(t, "a history that matches "+pattern, func() bool {
				out, _ := history(n)
				return regexp.MustCompile(pattern).MatchString(out)
			})
		}
		replace(nodes[2], released, `TOKEN +WEIGHT\n.* gpu .* 2$`)
		replace(nodes[1], currentVersion, `SLOT +WEIGHT\n.* gpu .* 0-1 +2$`)
		if _, err := history(nodes[2], "--slot", "1"); err == nil || !strings.Contains(err.Error(), "has no slot numbers") {
			t.Errorf("--slot at an older node: %v", err)
		}
	})
}
