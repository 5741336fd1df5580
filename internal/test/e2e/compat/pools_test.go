//go:build linux

package compat

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// Pools begin when the last node is upgraded. They outlast a crash of all nodes, and the previous
// release's client gets nothing from them.
func TestPoolsBeginWithTheirClusterVersion(t *testing.T) {
	withPrevious(t, func(t *testing.T, released version) {
		for mode, env := range map[string][]string{ackMode: {journalAlways}, raftMode: nil} {
			runParallel(t, mode, func(t *testing.T) {
				const add = `/v1/pool/add?key=lab&resources=["a","b","c"]`
				nodes := startCluster(t, released, mode, env...)
				refuses := func(cli, want string, args ...string) {
					t.Helper()
					out, err := commandOutput(".", append([]string{cli, "acquire", "lab", "--lease", "1m", "--addr", nodes[0].nativeAddr}, args...)...)
					if err == nil || !strings.Contains(out+err.Error(), want) {
						t.Errorf("acquire %v: %s, %v; want an error with %q", args, out, err, want)
					}
				}
				for i, n := range nodes {
					refuses(currentVersion.cliPath(), []string{"0.4.0", "n2 runs an older release", "n3 runs an older release"}[i], "--resource", "*")
					n.stop(syscall.SIGTERM)
					n.start(currentVersion, env...)
					awaitSync(nodes)
					if i == 0 {
						nodes[0].post(http.StatusConflict, add)
					}
				}
				awaitClusterVersion(nodes, currentVersion.clusterVersion)
				nodes[0].post(http.StatusOK, add)
				nodes[0].post(http.StatusOK, "/v1/acquire?key=lab&resource=a&lease=600")
				nodes[0].post(http.StatusOK, "/v1/disable?key=lab&resource=b&reason=battery")
				for range 2 { // the second start reads a snapshot
					stopNodes(nodes, syscall.SIGKILL)
					startNodes(nodes, currentVersion, env...)
					var view struct {
						Resources []struct{ Name, State, Reason string }
					}
					nodes[0].request("GET", "/v1/lock?key=lab", &view)
					if got := fmt.Sprint(view.Resources); got != "[{a held } {b disabled battery} {c free }]" {
						t.Errorf("after a crash of all nodes: %s", got)
					}
				}
				refuses(released.cliPath(), "is a pool")
				refuses(released.cliPath(), "is a pool", "--slots", "65535")
			})
		}
	})
}
