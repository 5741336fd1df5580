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
