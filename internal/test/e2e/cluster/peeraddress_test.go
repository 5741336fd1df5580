//go:build linux

package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"holdfast/internal/test/harness"
)

// If a node's only peer responds, but not as a cluster member, the node does not become active and
// logs the reason.
func TestWrongPeerAddress(t *testing.T) {
	t.Parallel()
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	for name, c := range map[string]struct {
		url  func(peer *node) string
		want string
	}{
		"native port":          {func(n *node) string { return "http://" + n.nativeAddr() }, "not the HTTP port of a cluster node"},
		"native port as https": {func(n *node) string { return "https://" + n.nativeAddr() }, "does not speak TLS"},
		"standalone node":      {(*node).url, "not the HTTP port of a cluster node"},
		"https for http":       {func(n *node) string { return "https://" + n.host + ":" + httpPort }, "does not speak TLS"},
		"http for https":       {func(*node) string { return "http://" + secure.Listener.Addr().String() }, "not the HTTP port of a cluster node"},
		"unknown CA":           {func(*node) string { return secure.URL }, "certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 2, harness.DefaultFailureTimeout)
			n, peer := s.nodes[0], s.nodes[1]
			peer.setEnv("HOLDFAST_PEERS", "")
			peer.setEnv("HOLDFAST_CLUSTER_SECRET", "")
			peer.start()
			peer.awaitRole("active")
			n.setEnv("HOLDFAST_PEERS", fmt.Sprintf("n1=%s,n2=%s", n.url(), c.url(peer)))
			n.start()
			decided := n.proc.Log.AwaitLine(t, "its decision", 0, func(l harness.Line) bool { return isRoleChange(l) || l.Field("event") == "ineligible for promotion" })
			if decided.Field("role") == "active" {
				t.Fatalf("n1 serves beside n2: %s", decided.Text)
			}
			n.awaitRefusal(c.want)
		})
	}
}
