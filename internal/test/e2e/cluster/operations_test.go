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

// restartWithSetting restarts the nodes in turn under load, each with the given setting changed.
func (l *workload) restartWithSetting(nodes []*node, name, value string) {
	l.t.Helper()
	for _, n := range nodes {
		if code := n.stop(); code != 0 {
			l.t.Errorf("%s: exit code %d", n.name, code)
		}
		n.setEnv(name, value)
		n.start()
		l.cluster.awaitStable(l.cluster.nodes[0])
	}
}

// A fourth node is added to the peer list and removed again under load. Nothing is lost.
func TestAddAndRemoveAPeer(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 4, fastFailback)
	old, last := s.nodes[:3], s.nodes[3]
	longer := s.peerList()
	shorter, _, _ := strings.Cut(longer, ","+last.name+"=")
	for _, n := range old {
		n.setEnv("HOLDFAST_PEERS", shorter)
		n.start()
	}
	s.awaitStable(s.nodes[0])
	l := startLoad(t, s, time.Minute)
	l.restartWithSetting(old, "HOLDFAST_PEERS", longer)
	last.start()
	s.awaitStable(s.nodes[0])
	l.awaitGrants(t, 100)
	last.stop()
	l.restartWithSetting(old, "HOLDFAST_PEERS", shorter)
	l.finishAndCheck()
}

// The cluster secret is rotated by reloads: accept both, prefer the new one, drop the old one. At
// each step the nodes can still establish links.
func TestRelinkDuringSecretRotation(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	dir := t.TempDir()
	file := func(n *node) string { return filepath.Join(dir, n.name) }
	write := func(n *node, secrets string) {
		if err := os.WriteFile(file(n), []byte(secrets), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const old, fresh = "the-old-secret", "a-fresh-secret"
	for _, n := range s.nodes {
		write(n, old)
		n.setEnv("HOLDFAST_CLUSTER_SECRET", "")
		n.setEnv("HOLDFAST_CLUSTER_SECRET_FILE", file(n))
	}
	s.start()
	l := startLoad(t, s, time.Minute)
	for _, secrets := range []string{old + "," + fresh, fresh + "," + old, fresh} {
		for _, n := range s.nodes {
			write(n, secrets)
			mark := n.proc.Log.Mark()
			n.proc.Signal(syscall.SIGHUP)
			n.proc.Log.AwaitLine(t, "the reload", mark, func(l harness.Line) bool { return l.Field("event") == "reload" })
			s.nodes[2].stop() // forces new links
			s.nodes[2].start()
			s.awaitStable(s.nodes[0])
		}
	}
	l.finishAndCheck()
}
