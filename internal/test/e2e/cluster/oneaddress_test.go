//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// Clients configured with a single address, of a node, a relaying standby or a load balancer, keep
// their locks when the active node fails.
func TestOneAddressSurvivesAFailure(t *testing.T) {
	harness.Need(t, "python3", "node")
	t.Parallel()
	for _, way := range []string{"direct", "haproxy", "relay"} {
		for failure, fail := range map[string]func(*node){"kill": (*node).kill, "pause": (*node).pause} {
			t.Run(way+"/"+failure, func(t *testing.T) {
				t.Parallel()
				s := newCluster(t, 3, failureTimeout(failure == "pause"))
				addr := s.nodes[0].nativeAddr()
				if way == "relay" {
					addr = s.nodes[2].nativeAddr()
					s.nodes[2].setEnv("HOLDFAST_NATIVE_STANDBY", "forward")
				}
				if way != "direct" {
					for _, n := range s.nodes {
						n.setEnv("HOLDFAST_ADVERTISE_NATIVE", n.host+":17619") // nothing listens there
					}
				}
				s.start()
				if way == "haproxy" {
					addr = startHAProxy(t, s, "/active")
				}
				extend := holdInEveryLanguage(t, addr)
				s.awaitReplicated(s.nodes[0])
				fail(s.nodes[0])
				extend()
			})
		}
	}
}

// holdInEveryLanguage acquires one lock each with the Go, Python and JavaScript clients, and
// returns a function that extends all three.
func holdInEveryLanguage(t *testing.T, addr string) (extend func()) {
	c, err := client.New([]string{addr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 3*harness.Timeout)
	t.Cleanup(cancel)
	if err := c.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	lock, err := c.Acquire(ctx, "go")
	if err != nil {
		t.Fatal(err)
	}
	python := startHolder(t, exec.CommandContext(ctx, "python3", "-c", pythonHolderScript, addr))
	javascript := startHolder(t, exec.CommandContext(ctx, "node", "--input-type=module", "-e", javascriptHolderScript, addr))
	return func() {
		if err := lock.Extend(ctx, 0); err != nil {
			t.Fatal(err)
		}
		python()
		javascript()
	}
}

func TestNodeListFollowsTheCluster(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	first, second, third := s.nodes[0], s.nodes[1], s.nodes[2]
	first.start()
	second.start()
	s.awaitStable(first)

	lists := make(chan string, 8)
	nc, err := s.dial(t.Context(), "tcp", first.nativeAddr())
	if err != nil {
		t.Fatal(err)
	}
	c := harness.NewPipeline(nc, func(r wire.Reply) {
		if r.Op == wire.OpNodes {
			lists <- string(r.Nodes)
		}
	})
	defer c.Close()
	first.expectStatus(c, wire.Request{Op: wire.OpHello, Version: wire.Version, Options: wire.OptionNodes}, wire.StatusWelcome)
	expect := func(addrs ...string) {
		t.Helper()
		for i := range addrs {
			addrs[i] = fmt.Sprintf("n%d=%s%s", i+1, addrs[i], s.nodes[i].instanceSuffix())
		}
		first.expectStatus(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
		select {
		case got := <-lists:
			if want := strings.Join(addrs, " "); got != want {
				t.Fatalf("listed %q, want %q", got, want)
			}
		case <-time.After(harness.Timeout):
			t.Fatalf("no list; want %q", addrs)
		}
	}
	expect(first.nativeAddr(), second.nativeAddr())

	third.start()
	s.awaitStable(first)
	expect(first.nativeAddr(), second.nativeAddr(), third.nativeAddr())

	second.kill()
	second.setEnv("HOLDFAST_ADVERTISE_NATIVE", "moved.example:7620")
	second.start()
	s.awaitStable(first)
	expect(first.nativeAddr(), "moved.example:7620", third.nativeAddr())
}

func TestClusterIDSurvivesRestarts(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			start := func() (*testCluster, string) {
				s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback)
				s.assignDataDirs()
				return s, s.startStoppedNodes().clusterID()
			}
			s, want := start()
			for _, n := range s.nodes {
				n.awaitBody("/v1/discovery", `"cluster_id":"`+want+`"`)
				n.stop()
				s.startStoppedNodes()
				if got := n.clusterID(); got != want || got == "" {
					t.Fatalf("the cluster ID is %q after a restart, and was %q", got, want)
				}
			}
			for _, n := range s.nodes {
				n.stop()
			}
			if got := s.startStoppedNodes().clusterID(); got != want {
				t.Fatalf("the cluster ID is %q after all nodes were down, and was %q", got, want)
			}
			if _, other := start(); other == want {
				t.Errorf("another cluster with the same names and secret also has the ID %q", want)
			}
		})
	}
}

func TestClusterIDIsNotTakenFromAForeignOrDamagedFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(s *testCluster) string {
		s.nodes[0].setEnv("HOLDFAST_DATA_DIR", dir)
		id := s.startStoppedNodes().clusterID()
		for _, n := range s.nodes {
			n.stop()
		}
		return id
	}
	first, other := run(newCluster(t, 2)), newCluster(t, 2)
	if id := run(other); id == first {
		t.Errorf("a cluster with other peers has taken the ID %q from the data directory", id)
	}
	if err := os.Truncate(filepath.Join(dir, "cluster-id"), 10); err != nil {
		t.Fatal(err)
	}
	if run(other) == "" {
		t.Error("no cluster ID after a start with a damaged file")
	}
}

func (n *node) clusterID() string { return string(n.mustDial().Welcome.Cluster) }

// instanceSuffix returns the part of the welcome's http field that starts at "#".
func (n *node) instanceSuffix() string {
	http := string(n.mustDial().Welcome.HTTP)
	return http[strings.LastIndex(http, "#"):]
}
