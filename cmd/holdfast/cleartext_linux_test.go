package main

import (
	"io"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/test/harness"
)

// Linux connects 0.0.0.0 to loopback, so that address stands for another machine here.
func elsewhere(addr string) string { return strings.Replace(addr, "127.0.0.1", "0.0.0.0", 1) }

func TestAuthTokenIsNotSentInClearText(t *testing.T) {
	t.Parallel()
	const token = "HOLDFAST_AUTH_TOKEN=a-token-for-this-test"
	s := startServer(t, token)
	native, web := elsewhere(s.nativeAddr), elsewhere(s.httpAddr)
	const acquire = "acquire k --shared --lease=30s "
	for command, advice := range map[string]string{
		acquire + "--addr " + native:                        "set HOLDFAST_TLS=false",
		acquire + "--http " + web:                           "use http://",
		"ping -c 1 --addr " + native:                        "set HOLDFAST_TLS=false",
		"ls --addr " + native:                               "set HOLDFAST_TLS=false",
		"ls --http " + web:                                  "use http://",
		"redis-proxy --listen 127.0.0.1:0 --addr " + native: "set HOLDFAST_TLS=false",
	} {
		if o := runCLI(t.Context(), []string{token}, strings.Fields(command)...); o.code == 0 || !strings.Contains(o.stdout+o.stderr, advice) {
			t.Errorf("%s: %+v; want %q", command, o, advice)
		}
		if strings.HasPrefix(command, "redis-proxy") {
			continue
		}
		for _, o := range []cliResult{
			runCLI(t.Context(), []string{token, "HOLDFAST_TLS=false"}, strings.Fields(command)...),
			runCLI(t.Context(), []string{token, "HOLDFAST_TLS=true"}, strings.Fields(command+" --tls=false")...),
			runCLI(t.Context(), []string{token}, strings.Fields(strings.Replace(command, "0.0.0.0", "localhost", 1))...),
		} {
			if o.code != 0 {
				t.Errorf("%s where clear text is allowed: %+v", command, o)
			}
		}
	}
	for _, command := range []string{acquire + "--http", acquire + "--addr", "ls --http"} {
		if o := runCLI(t.Context(), []string{token}, strings.Fields(command+" http://"+web)...); o.code != 0 {
			t.Errorf("%s http://: %+v", command, o)
		}
	}
}

// Only an address beyond loopback shows that the user accepts clear text on the network.
func TestWhichHTTPAddressesTurnTLSOffForTheNativePort(t *testing.T) {
	t.Parallel()
	const token = "HOLDFAST_AUTH_TOKEN=a-token-for-this-test"
	s := startServer(t, token)
	for addr, want := range map[string]bool{s.httpAddr: false, elsewhere(s.httpAddr): true} {
		target, err := cli.NewApp("test", []string{token, "HOLDFAST_HTTP_ADDRS=http://" + addr}, nil, io.Discard).ResolveTarget("")
		if err != nil || target.Session.TLS.Off != want {
			t.Errorf("%s: %+v, %v", addr, target, err)
		}
	}
}

// An operator on a standby's machine names only loopback, but the cluster names other hosts.
func TestCommandsOnLoopbackSayWhyTheyAskNoOtherNode(t *testing.T) {
	t.Parallel()
	const token = "HOLDFAST_AUTH_TOKEN=a-token-for-this-test"
	c := harness.NewCluster(t, 2, token, harness.SlowFailureDetection)
	c.Nodes[0].Env = []string{"HOLDFAST_ADVERTISE_HTTP=http://n1.invalid:7621"} // never dialled
	nodes := startServers(t, c)
	harness.Poll(t, "a standby in sync", func() bool {
		return strings.Contains(runCLI(t.Context(), []string{token}, "status", "--http", nodes[0].httpAddr).stdout, "Healthy: all 2 nodes are in sync.\n\nn1 is active")
	})
	for _, command := range []string{"status", "member can-stop n2", "ls", "handoff n2"} {
		o := runCLI(t.Context(), []string{token}, strings.Fields(command+" --http "+nodes[1].httpAddr)...)
		if o.code == 0 || !strings.Contains(o.stdout+o.stderr, "set HOLDFAST_TLS=false") {
			t.Errorf("%s: %+v", command, o)
		}
	}
}
