//go:build linux

package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A node whose only peer answers, but not as a member of the cluster, does not
// become active beside it, and says why.
func TestWrongPeerAddress(t *testing.T) {
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	for name, c := range map[string]struct {
		url  func(peer *node) string
		want string
	}{
		"native port":          {func(n *node) string { return "http://" + n.native() }, "not the HTTP port of a cluster node"},
		"native port as https": {func(n *node) string { return "https://" + n.native() }, "does not speak TLS"},
		"standalone node":      {(*node).url, "not the HTTP port of a cluster node"},
		"https for http":       {func(n *node) string { return "https://" + n.host + ":" + httpPort }, "does not speak TLS"},
		"http for https":       {func(*node) string { return "http://" + secure.Listener.Addr().String() }, "not the HTTP port of a cluster node"},
		"unknown CA":           {func(*node) string { return secure.URL }, "certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSet(t, 2, "HOLDFAST_SUSPICION=600ms", "HOLDFAST_START_GRACE=900ms")
			n, peer := s.nodes[0], s.nodes[1]
			peer.setting("HOLDFAST_PEERS", "")
			peer.setting("HOLDFAST_CLUSTER_SECRET", "")
			peer.start()
			peer.awaitRole("active")
			n.setting("HOLDFAST_PEERS", fmt.Sprintf("n1=%s,n2=%s", n.url(), c.url(peer)))
			n.start()
			decided := n.life.awaitLine(t, "its decision", 0, func(l line) bool { return isRole(l) || l.Event == "barred" })
			if decided.Role == "active" {
				t.Fatalf("n1 serves beside n2: %s", decided.text)
			}
			n.refused(c.want)
		})
	}
}
