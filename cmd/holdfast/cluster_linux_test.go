package main

import (
	"encoding/json"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// startPair starts c as an active node and a standby, and waits until they are in sync.
func startPair(t *testing.T, c *harness.Cluster) (n1, n2 *testServer) {
	t.Helper()
	c.Env = append(c.Env, harness.SlowFailureDetection)
	nodes := startServers(t, c)
	n1, n2 = nodes[0], nodes[1]
	harness.Poll(t, "a cluster without problems", func() bool {
		o := n2.runCLI("status")
		return o.code == 0 && strings.HasPrefix(o.stdout, "Healthy")
	})
	return n1, n2
}

// A standby that forwards native connections greets as the active node, whose ports are different here.
func TestLocalNeverUsesTheNodeBehindAForwardingStandby(t *testing.T) {
	t.Parallel()
	n1, n2 := startPair(t, harness.NewCluster(t, 2, "HOLDFAST_NATIVE_STANDBY=forward"))
	for _, command := range []string{"ls", "show job", "why web-1", "history", "deadlocks", "hot-keys", "watch"} {
		for _, addrs := range []string{n2.nativeAddr, n2.nativeAddr + "," + n1.nativeAddr} {
			o := runCLI(t.Context(), nil, append(strings.Fields(command), "--local", "--addr", addrs)...)
			if o.code != exitFailure || !strings.Contains(o.stderr, "leads to the active node n1") || !strings.Contains(o.stderr, "--http") {
				t.Fatalf("%s at %s: %+v", command, addrs, o)
			}
		}
	}
	for _, args := range []string{"--local --addr " + n1.nativeAddr, "--local --http " + n2.httpAddr, "--addr " + n2.nativeAddr} {
		if o := runCLI(t.Context(), nil, strings.Fields("ls "+args)...); o.code != 0 {
			t.Errorf("%s: %+v", args, o)
		}
	}
}

func TestLocalAtAMappedPortOfTheActiveNode(t *testing.T) {
	t.Parallel()
	n1, _ := startPair(t, harness.NewCluster(t, 2, "HOLDFAST_NATIVE_STANDBY=forward"))
	mapped, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mapped.Close()
	go func() {
		near, err := mapped.Accept()
		if err != nil {
			return
		}
		defer near.Close()
		if far, err := net.Dial("tcp", n1.nativeAddr); err == nil {
			defer far.Close()
			go io.Copy(near, far)
			io.Copy(far, near)
		}
	}()
	if o := runCLI(t.Context(), nil, "ls", "--local", "--addr", mapped.Addr().String()); o.code != 0 {
		t.Errorf("%+v", o)
	}
}

func TestLocalFindsAForwardingStandbyWithTheSamePorts(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 2, "HOLDFAST_NATIVE_STANDBY=forward")
	for _, n := range c.Nodes {
		host := harness.ReserveHost(t)
		n.NativeAddr, n.HTTPAddr = host+":17620", host+":17621"
	}
	_, n2 := startPair(t, c)
	var event struct{ Node string }
	line := n2.startCLI("", "watch", "--local", "-o", "json", "--addr", n2.nativeAddr).nextLine()
	if err := json.Unmarshal([]byte(line), &event); err != nil || event.Node != "n2" {
		t.Errorf("%s: %v", line, err)
	}
}

func TestADrainingNodeIsActiveWhileItServes(t *testing.T) {
	t.Parallel()
	n1, n2 := startPair(t, harness.NewCluster(t, 2, "HOLDFAST_DRAIN_DELAY=10m", "HOLDFAST_STOP_TIMEOUT=1h"))
	drain := func(s *testServer, draining int) {
		s.process.Signal(syscall.SIGTERM)
		harness.Poll(t, "the drain", func() bool { return strings.Count(s.runCLI("member", "list").stdout, " stopping ") == draining })
	}
	drain(n1, 1)
	for _, s := range []*testServer{n1, n2} {
		for _, command := range []string{"status", "member list", "member can-stop n1", "top --once"} {
			if o := s.runCLI(strings.Fields(command)...); o.code != 0 || strings.Contains(o.stdout, "WRONG") || strings.Contains(o.stdout, "Degraded") || strings.Contains(o.stdout, "NO ACTIVE") {
				t.Errorf("%s: %+v", command, o)
			}
		}
	}
	if o := n2.runCLI("member", "can-stop", "n2"); o.code != exitProblemFound || !strings.Contains(o.stderr, "n1 is stopping") {
		t.Errorf("can-stop n2: %+v", o)
	}
	drain(n2, 2)
	if o := n2.runCLI("status"); o.code != 0 || !strings.HasPrefix(o.stdout, "Healthy") || !strings.Contains(o.stdout, "\nn1 is active") {
		t.Errorf("with a draining standby: %+v", o)
	}
}
