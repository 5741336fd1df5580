//go:build linux

package cluster

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"

	"go.uber.org/goleak"
)

var (
	measureRounds = flag.Int("rounds", 5, "how often each gap in service is measured")
	strictTiming  = flag.Bool("strict", false, "run one test at a time, and assert the documented limits on time without slack")
)

// sample lists the tests that run with -short. They need only Go, and not root. Any other test leaves
// itself out when it configures a cluster.
var sample = []string{
	"TestKillTheActive", "TestKillTheActiveWithAck", "TestRollingRestart", "TestPauseTheActive", "TestRetryFindsHoldAfterAFailover", "TestRestartOfEveryNodeWithJournals",
	"TestReleaseByTicketAfterFailover", // both modes
	"TestRaftLockFeatures", "TestRaftGracefulStopAndFailback", "TestRaftWithoutMajority", "TestRaftMembership",
}

func TestMain(m *testing.M) {
	if flag.Parse(); *strictTiming {
		os.Setenv(harness.AloneEnv, "1")
	}
	goleak.VerifyTestMain(browsertest.StopAfter(harness.WithPrograms(m, harness.Holdfastd, harness.Holdfast)))
}

// A test that is renamed must not drop out of the sample.
func TestSampleExists(t *testing.T) {
	harness.Slow(t)
	list := exec.Command(os.Args[0], "-test.list=.")
	list.Env = append(os.Environ(), harness.BinDirEnv+"="+filepath.Dir(harness.Holdfastd.Path()))
	out, err := list.Output()
	for _, name := range sample {
		if !slices.Contains(strings.Fields(string(out)), name) {
			t.Errorf("there is no %s (%v)", name, err)
		}
	}
}
