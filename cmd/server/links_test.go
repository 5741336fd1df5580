package main

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/replica/link"
	"holdfast/internal/test/harness"
)

// clusterEnv returns the environment of a node n1 whose only peer, n2, is played by the test.
func clusterEnv(vars ...string) []string {
	return append([]string{
		"HOLDFAST_PEERS=n1=http://127.0.0.1:1,n2=http://127.0.0.1:2", clusterSecretEnv, "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620",
	}, vars...)
}

// fakePeer signals the link events of the test's own transport on channels.
type fakePeer struct{ linkUps, linkDowns, dialFailures chan struct{} }

func (p *fakePeer) Step(in replica.Input) {
	var to chan struct{}
	switch in.(type) {
	case replica.LinkUp:
		to = p.linkUps
	case replica.LinkDown:
		to = p.linkDowns
	case replica.DialFailed:
		to = p.dialFailures
	}
	select {
	case to <- struct{}{}:
	default: // the tests need only one event of each kind
	}
}

func (p *fakePeer) awaitEvent(t *testing.T, what string, c chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(harness.Timeout):
		t.Fatalf("no %s", what)
	}
}

// startFakePeer runs a transport as node n2, which dials d until the test ends.
func startFakePeer(t *testing.T, d *testDaemon, secret *atomic.Pointer[[]string]) *fakePeer {
	t.Helper()
	tr, err := link.New(link.Config{
		Rank: 1, Peers: []link.Peer{{Name: "n1", URL: "http://" + d.httpAddr}, {Name: "n2"}},
		Secrets: func() []string { return *secret.Load() }, Timeout: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	o, done := &fakePeer{make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)}, make(chan struct{})
	go func() { tr.Run(ctx, o); close(done) }()
	t.Cleanup(func() { cancel(); <-done })
	return o
}

func newSecretList(secrets ...string) *atomic.Pointer[[]string] {
	p := &atomic.Pointer[[]string]{}
	p.Store(&secrets)
	return p
}

// A node at its connection limit still accepts peer links, and they do not count toward the limit.
func TestPeerLinksAreExemptFromConnectionLimits(t *testing.T) {
	for _, limit := range []string{"HOLDFAST_MAX_CONNECTIONS=1", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=1"} {
		t.Run(limit, func(t *testing.T) {
			d := startInProcess(t, clusterEnv(limit)...)
			first := harness.Dial(t, d.nativeAddr, "")
			peer := startFakePeer(t, d, newSecretList("correct horse battery"))
			peer.awaitEvent(t, "link to a full node", peer.linkUps)

			beyond := harness.DialRaw(t, d.httpAddr)
			beyond.Net.Write([]byte("GET /v1/node HTTP/1.1\r\nHost: localhost\r\n\r\n"))
			if line, _ := beyond.Reader.ReadString('\n'); !strings.Contains(line, " 503 ") || !beyond.AwaitClose() {
				t.Errorf("a client beyond the limit got the response %q", line)
			}
			first.Net.Close()
			awaitAdmission(t, d) // the link must not occupy the only slot
		})
	}
}

func TestWrongClusterSecret(t *testing.T) {
	d := startInProcess(t, clusterEnv()...)
	peer := startFakePeer(t, d, newSecretList("another-horse-battery"))
	peer.awaitEvent(t, "refusal", peer.dialFailures)
	d.awaitLog(t, "peer refused")
}

// SIGHUP reloads the cluster secret from its file. A peer with the new secret is then accepted.
func TestReloadClusterSecret(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old-horse-battery\n")
	d := startProcess(t, "HOLDFAST_PEERS=n1=http://127.0.0.1:1,n2=http://127.0.0.1:2", "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620",
		"HOLDFAST_CLUSTER_SECRET_FILE="+file)
	peer := startFakePeer(t, d, newSecretList("new-horse-battery", "old-horse-battery"))
	peer.awaitEvent(t, "refusal", peer.dialFailures)
	write("old-horse-battery,new-horse-battery\n")
	d.process.Signal(syscall.SIGHUP)
	if line := d.awaitLog(t, "reloaded"); line["cluster_secret_changed"] != true {
		t.Errorf("reloaded: %v", line)
	}
	peer.awaitEvent(t, "link", peer.linkUps)
	d.process.Signal(syscall.SIGTERM)
	peer.awaitEvent(t, "end of the link", peer.linkDowns)
	if code := d.waitForExit(t); code != exitOK || strings.Contains(d.log.Text(), "horse-battery") {
		t.Errorf("exit code %d; log:\n%s", code, d.log.Text())
	}
}

// The "started" line has the node's rank and peers, and a port that peers cannot reach causes a
// warning.
func TestClusterStartLines(t *testing.T) {
	d := startInProcess(t, "HOLDFAST_PEERS=n0=http://127.0.0.1:1,n1=http://10.255.255.2:1", clusterSecretEnv, "HOLDFAST_ADVERTISE_NATIVE=10.255.255.2:7620")
	if !strings.Contains(d.log.Text(), `"rank":1,"peers":"n0,n1"`) {
		t.Errorf("log:\n%s", d.log.Text())
	}
	d.awaitLog(t, "listening on loopback only, but HOLDFAST_PEERS lists this node at another address")
}

// A cluster of one node starts, serves and shuts down.
func TestClusterOfOne(t *testing.T) {
	d := startInProcess(t, "HOLDFAST_PEERS=n1=http://127.0.0.1:1", clusterSecretEnv, "HOLDFAST_ADVERTISE_NATIVE=127.0.0.1:7620")
	if status, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/cluster"); status != http.StatusOK || !strings.Contains(body, `"name":"n1","self":true`) {
		t.Errorf("got the response %d %s", status, body)
	}
	d.stop()
	if code := d.waitForExit(t); code != exitOK {
		t.Errorf("exit code %d; log:\n%s", code, d.log.Text())
	}
}

const clusterSecretEnv = "HOLDFAST_CLUSTER_SECRET=correct horse battery"
