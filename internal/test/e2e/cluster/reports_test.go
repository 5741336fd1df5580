//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// awaitHealth waits until status and every node's dashboard say text.
func (s *testCluster) awaitHealth(text string) {
	s.t.Helper()
	var out []byte
	if !harness.Eventually(func() bool { out, _ = s.nodes[0].cliOutputAs("", "status"); return strings.Contains(string(out), text) }) {
		s.t.Fatalf("status lacks %q:\n%s", text, out)
	}
	for _, n := range s.nodes {
		n.awaitBody("/", text)
	}
}

// What one node reports about itself shows everywhere.
func TestReportedConditions(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, "HOLDFAST_MAX_KEYS=1", noFailback, harness.DefaultFailureTimeout)
			s.assignDataDirs()
			n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			file := filepath.Join(t.TempDir(), "level")
			n2.setEnv("HOLDFAST_LOG_LEVEL_FILE", file)
			n2.reloadWith(file, "info")
			s.startStoppedNodes()
			s.awaitHealth("Healthy:")

			os.Remove(file)
			n2.proc.Signal(syscall.SIGHUP)
			s.awaitHealth("n2 has failed to reload")
			if _, err := n1.cliOutputAs("", "member", "can-stop", "n2"); err == nil {
				t.Error("n2 can stop")
			}
			if out, err := n1.cliOutputAs("", "member", "can-stop", "n3"); err != nil {
				t.Errorf("n3 cannot stop: %s", out)
			}
			n2.reloadWith(file, "info")
			s.awaitHealth("Healthy:")

			c := harness.Dial(t, s.awaitLeader(s.nodes...).nativeAddr(), "")
			token := c.MustAcquire("a", time.Minute)
			s.awaitHealth("refuses new keys")
			c.Do(harness.Release("a", token))
			s.awaitHealth("Healthy:")

			n3.stop()
			n3.setEnv("HOLDFAST_PEERS", strings.Replace(s.peerList(), n2.url(), "http://"+harness.ReserveAddr(t), 1))
			n3.start()
			s.awaitHealth("n3 has an address for n2")
		})
	}
}
