//go:build linux

package cluster

import (
	"flag"
	"os"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"

	"go.uber.org/goleak"
)

var (
	measureRounds = flag.Int("rounds", 5, "how often each gap in service is measured")
	strictTiming  = flag.Bool("strict", false, "run one test at a time, and assert the documented limits on time without slack")
)

func TestMain(m *testing.M) {
	if flag.Parse(); *strictTiming {
		os.Setenv(harness.AloneEnv, "1")
	}
	goleak.VerifyTestMain(browsertest.StopAfter(harness.WithPrograms(m, harness.Holdfastd, harness.Holdfast)))
}
