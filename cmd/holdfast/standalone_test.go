package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

func TestCommandsRefuseSeparateNodes(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, "HOLDFAST_NODE=same"), startServer(t, "HOLDFAST_NODE=same")
	down, self := harness.ReserveAddr(t), harness.ReserveAddr(t)
	listsItself := startServer(t, "HOLDFAST_NODE=same", "HOLDFAST_HTTP_ADDR="+self, "HOLDFAST_PEERS=same="+self, "HOLDFAST_CLUSTER_SECRET="+strings.Repeat("s3cr3t", 6))
	harness.Poll(t, "an active node", func() bool { return listsItself.runCLI("status").code == 0 })
	for name, args := range map[string][]string{
		"native":         {"--addr", a.nativeAddr + "," + b.nativeAddr},
		"HTTP":           {"--http", a.httpAddr + "," + b.httpAddr},
		"its own peer":   {"--addr", listsItself.nativeAddr + "," + down},
		"HTTP, one down": {"--http", a.httpAddr + "," + down},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := runCLI(t.Context(), nil, append([]string{"acquire", "job", "--lease=30s"}, args...)...)
			if o.code != exitFailure || !strings.Contains(o.stderr, "node same has no peers, and the listed address") {
				t.Errorf("%+v", o)
			}
		})
	}
}

func TestStatusNamesSeparateNodes(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, "HOLDFAST_NODE=same"), startServer(t, "HOLDFAST_NODE=same")
	cluster := startServers(t, harness.NewCluster(t, 2))
	for _, other := range []*testServer{b, cluster[0]} {
		o := runCLI(t.Context(), nil, "status", "--addr", a.nativeAddr+","+other.nativeAddr)
		first, _, _ := strings.Cut(o.stdout, "\n")
		if !strings.HasPrefix(first, "Not a cluster: ") || !strings.Contains(first, a.httpAddr) || !strings.Contains(first, other.httpAddr) {
			t.Errorf("%+v", o)
		}
	}
	for flag, addr := range map[string]string{"--addr": a.nativeAddr, "--http": a.httpAddr} {
		o := runCLI(t.Context(), nil, "status", flag, addr+","+harness.ReserveAddr(t))
		if !strings.HasPrefix(o.stdout, "Not a cluster: same at "+a.httpAddr+" has no peers, and another listed address does not respond") {
			t.Errorf("%+v", o)
		}
	}
	token := filepath.Join(t.TempDir(), "token") // with one, the HTTP port is not looked for behind a tunnel
	if err := os.WriteFile(token, []byte("a-token-that-the-node-ignores"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"--addr", a.nativeAddr + "," + startTunnel(t, a.nativeAddr), "--auth-token-file", token},
		{"--addr", cluster[0].nativeAddr + "," + harness.ReserveAddr(t)},
		{"--addr", cluster[0].nativeAddr + "," + cluster[1].nativeAddr},
		{"--http", a.httpAddr + "," + strings.Replace(a.httpAddr, "127.0.0.1", "localhost", 1)},
	} {
		if o := runCLI(t.Context(), nil, append([]string{"status"}, args...)...); o.stdout == "" || strings.Contains(o.stdout, "Not a cluster") {
			t.Errorf("%+v", o)
		}
	}
}

// The nodes of both clusters have the same names.
func TestCommandsRefuseTwoClusters(t *testing.T) {
	t.Parallel()
	old, fresh := startServers(t, harness.NewCluster(t, 2)), startServers(t, harness.NewCluster(t, 2))
	for _, node := range []*testServer{old[1], fresh[1]} {
		harness.Poll(t, "a healthy cluster", func() bool { return strings.HasPrefix(node.runCLI("status").stdout, "Healthy") })
	}
	for _, args := range [][]string{
		{"--addr", old[0].nativeAddr + "," + fresh[0].nativeAddr},
		{"--http", old[0].httpAddr + "," + fresh[1].httpAddr},
	} {
		harness.Poll(t, "a refusal", func() bool { // on a busy machine, one cluster may count as silent
			o := runCLI(t.Context(), nil, append([]string{"release", "job", "8"}, args...)...)
			return o.code == exitFailure && strings.Contains(o.stderr, "belong to two clusters")
		})
		harness.Poll(t, "a status that is no cluster", func() bool {
			o := runCLI(t.Context(), nil, append([]string{"status"}, args...)...)
			return strings.HasPrefix(o.stdout, "Not a cluster: n1 at "+old[0].httpAddr) && strings.Contains(o.stdout, "list the addresses of one cluster only")
		})
	}
}

// Two nodes that list each other have never been linked, so each has made a cluster ID of its own.
func TestCommandsAcceptPeersWithDifferentClusterIDs(t *testing.T) {
	t.Parallel()
	cluster := harness.NewCluster(t, 2, harness.DefaultFailureTimeout)
	a, b := cluster.Nodes[0], cluster.Nodes[1]
	a.Env = []string{"HOLDFAST_PEERS=n1=" + a.HTTPAddr + ",n2=" + harness.ReserveAddr(t)}
	b.Env = []string{"HOLDFAST_PEERS=n1=" + harness.ReserveAddr(t) + ",n2=" + b.HTTPAddr}
	for _, node := range []*harness.Node{a, b} {
		cluster.StartNode(t, node)
	}
	for _, node := range []*harness.Node{a, b} {
		harness.Poll(t, "an active node", func() bool {
			return runCLI(t.Context(), nil, "acquire", node.Name, "--lease=30s", "--addr", node.NativeAddr).code == 0
		})
	}
	both := a.NativeAddr + "," + b.NativeAddr
	if o := runCLI(t.Context(), nil, "acquire", "job", "--lease=30s", "--addr", both); o.code != 0 {
		t.Errorf("%+v", o)
	}
	if o := runCLI(t.Context(), nil, "status", "--addr", both); o.stdout == "" || strings.Contains(o.stdout, "Not a cluster") {
		t.Errorf("%+v", o)
	}
}

func TestCommandsAcceptTwoAddressesOfOneNode(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for flag, addr := range map[string]string{"--addr": s.nativeAddr, "--http": s.httpAddr} {
		o := runCLI(t.Context(), nil, "acquire", "job"+flag, "--lease=30s", "--try", flag, addr+","+strings.Replace(addr, "127.0.0.1", "localhost", 1))
		if o.code != 0 || o.stderr != "" {
			t.Errorf("%s: %+v", flag, o)
		}
	}
}
