//go:build machines

package machines

import (
	"os/exec"
	"testing"

	"holdfast/internal/test/harness"
)

// Data moves from amd64 to arm64 and back, and a Raft cluster can have nodes of both.
func TestArm64(t *testing.T) {
	harness.Need(t, "qemu-aarch64")
	amd64 := []string{buildServer(t, "amd64", smallFiles)}
	arm64 := []string{"qemu-aarch64", buildServer(t, "arm64", smallFiles)}
	for _, s := range storages {
		t.Run(s.name, func(t *testing.T) {
			cluster := harness.NewCluster(t, s.nodes, s.env...)
			for _, n := range cluster.Nodes {
				n.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
			}
			l := newLedger(t, cluster.Nodes[0].HTTPAddr)
			for round, commands := range [][3][]string{{amd64, amd64, amd64}, {arm64, arm64, arm64}, {arm64, amd64, amd64}, {amd64, amd64, amd64}} {
				var servers []*harness.Process
				for i, n := range cluster.Nodes {
					cmd := exec.Command(commands[i][0], commands[i][1:]...)
					cmd.Env = cluster.Settings(n)
					servers = append(servers, harness.Start(t, cmd))
				}
				if err := l.check(t, servers[0]); err != nil {
					t.Fatalf("round %d: %v", round, err)
				}
				l.during(func() { l.awaitShrinking(t, s.sizeGauge) })
				for _, server := range servers {
					server.Kill()
				}
			}
		})
	}
}
