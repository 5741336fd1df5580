//go:build linux

package cluster

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// awaitRefusal waits until the node logs a refusal that contains all of texts.
func (n *node) awaitRefusal(texts ...string) {
	n.t.Helper()
	n.proc.Log.AwaitLine(n.t, fmt.Sprintf("%s: a refusal with %q", n.name, texts), 0, func(l harness.Line) bool {
		for _, text := range texts {
			if !strings.Contains(l.Field("detail")+l.Field("err")+l.Field("answer"), text) {
				return false
			}
		}
		return true
	})
}

// expectUndisturbed fails the test if a node has exited, or has changed its role since its log
// mark.
func expectUndisturbed(t *testing.T, nodes []*node, marks []int) {
	t.Helper()
	for i, n := range nodes {
		if !n.isRunning() {
			t.Errorf("%s has ended", n.name)
		}
		for _, change := range n.proc.Log.LinesSince(marks[i], isRoleChange) {
			t.Errorf("%s changed its role: %s", n.name, change.Text)
		}
	}
}

func logMarks(nodes []*node) (marks []int) {
	for _, n := range nodes {
		marks = append(marks, n.proc.Log.Mark())
	}
	return marks
}

// One node has the peer list in a different order. Both sides log the mismatch, at most one node is
// active, and roles stay stable.
func TestPeerListOrderMismatch(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
	n1.setEnv("HOLDFAST_PEERS", fmt.Sprintf("n1=%s,n3=%s,n2=%s", n1.url(), n3.url(), n2.url()))
	for _, n := range s.nodes {
		n.start()
	}
	for _, n := range s.nodes {
		n.awaitRefusal(`" has rank `, "make the lists alike")
	}
	n2.awaitRole("active") // n2 and n3 have the same list
	n3.awaitRole("standby")
	n1.proc.Log.AwaitLine(t, "that it is ineligible for promotion", 0, func(l harness.Line) bool { return l.Field("event") == "ineligible for promotion" })
	if got := n1.state().Role; got != "joining" {
		t.Errorf("n1, which two refuse, is %s", got)
	}
	marks := logMarks(s.nodes)
	n2.kill()
	n3.proc.Log.AwaitLine(t, "that it is ineligible for promotion", 0, func(l harness.Line) bool { return l.Field("event") == "ineligible for promotion" })
	expectUndisturbed(t, []*node{n1, n3}, []int{marks[0], marks[2]})
}

// A second process with an existing node's name exits and logs why. The cluster is unaffected.
func TestDuplicateNodeExits(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	marks := logMarks(s.nodes)
	l := startLoad(t, s, time.Minute)
	copied := &node{t: t, cluster: s, name: "n2", host: harness.ReserveHost(t), startCommand: s.nodes[1].startCommand, env: s.nodes[1].env}
	copied.setEnv("HOLDFAST_NATIVE_ADDR", copied.nativeAddr())
	copied.setEnv("HOLDFAST_HTTP_ADDR", copied.host+":"+httpPort)
	copied.start()
	if code := copied.proc.Wait(); code == 0 || code == -1 {
		t.Errorf("the copy exited with %d:\n%s", code, copied.proc.Log.Text())
	}
	if log := copied.proc.Log.Text(); !strings.Contains(log, `another process`) && !strings.Contains(log, `duplicate`) || !strings.Contains(log, `n2`) {
		t.Errorf("the copy did not say why it ended:\n%s", log)
	}
	l.finishAndCheck()
	expectUndisturbed(t, s.nodes, marks)
}

// A node with a different secret cannot join. Both sides log the reason, and neither logs a secret.
func TestWrongSecret(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	s.nodes[2].setEnv("HOLDFAST_CLUSTER_SECRET", "another-secret-for-tests")
	for _, n := range s.nodes {
		n.start()
	}
	s.nodes[0].awaitRole("active")
	s.nodes[1].awaitRole("standby")
	for _, n := range s.nodes {
		n.awaitRefusal("does not fit this node's cluster secret")
	}
	for _, n := range s.nodes {
		if strings.Contains(n.proc.Log.Text(), clusterSecret) || strings.Contains(n.proc.Log.Text(), "another-secret") {
			t.Errorf("%s logs a secret:\n%s", n.name, n.proc.Log.Text())
		}
	}
}

func TestNoSecret(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 2)
	n := s.nodes[0]
	n.setEnv("HOLDFAST_CLUSTER_SECRET", "")
	n.start()
	if code := n.proc.Wait(); code == 0 || code == -1 || !strings.Contains(n.proc.Log.Text(), "HOLDFAST_CLUSTER_SECRET") {
		t.Errorf("exit code %d, log:\n%s", code, n.proc.Log.Text())
	}
}

// The peer endpoint rejects requests without a valid proof before the upgrade, and malformed input
// does not disturb the cluster.
func TestGarbageOnThePeersEndpoint(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	marks := logMarks(s.nodes)
	l := startLoad(t, s, time.Minute)
	upgrade := "GET /internal/v1/replica HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	proof := func(b []byte) string { return "Holdfast-Peer: " + base64.RawURLEncoding.EncodeToString(b) + "\r\n" }
	for name, c := range map[string]struct {
		sent string
		want int
	}{
		"no proof":           {upgrade + "\r\n", 401},
		"no upgrade":         {"GET /internal/v1/replica HTTP/1.1\r\nHost: x\r\n\r\n", 401},
		"POST":               {"POST /internal/v1/replica HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n", 401},
		"no base64":          {upgrade + "Holdfast-Peer: !!!\r\n\r\n", 401},
		"empty":              {upgrade + "Holdfast-Peer:\r\n\r\n", 401},
		"two proofs":         {upgrade + proof([]byte{1}) + proof([]byte{1}) + "\r\n", 401},
		"another version":    {upgrade + proof(append([]byte{2}, make([]byte, 100)...)) + "\r\n", 401},
		"cut off":            {upgrade + proof(make([]byte, 3)) + "\r\n", 401},
		"long":               {upgrade + proof(make([]byte, 4000)) + "\r\n", 401},
		"zeros":              {upgrade + proof(append([]byte{1}, make([]byte, 77)...)) + "\r\n", 401},
		"wrong mac":          {upgrade + proof(proofWithWrongMAC()) + "\r\n", 401},
		"frames at once":     {upgrade + "\r\n" + strings.Repeat("\x82\xfe\xff\xff\x00\x00\x00\x00", 1000), 401},
		"not HTTP at all":    {"\x00\x01\x02\x03\r\n\r\n", 400},
		"native, wrong port": {"\x00\x00\x00\x10H\x00\x00\x00\x00\x00\x00\x01\x00\x01\x00\x00\x00\x00\x00\x00\r\n\r\n", 400},
	} {
		for _, n := range s.nodes[:2] {
			if got := n.sendRawHTTP(c.sent); got != c.want {
				t.Errorf("%s, %s: got the response %d, want %d", name, n.name, got, c.want)
			}
		}
	}
	l.finishAndCheck()
	expectUndisturbed(t, s.nodes, marks)
}

// proofWithWrongMAC returns a well-formed first proof from n3 to n1 whose MAC is all zeros.
func proofWithWrongMAC() []byte {
	b := make([]byte, 1+8+32)
	b[0] = 1
	b = append(b, "\x02n3\x02n1"...)
	return append(b, make([]byte, 32)...)
}

// sendRawHTTP writes bytes to the HTTP port and returns the status code of the response.
func (n *node) sendRawHTTP(sent string) int {
	n.t.Helper()
	c, err := net.DialTimeout("tcp", n.host+":"+httpPort, harness.Timeout)
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(harness.Timeout))
	go c.Write([]byte(sent))
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		n.t.Fatalf("%s: no response to %.60q: %v", n.name, sent, err)
	}
	r.Body.Close()
	return r.StatusCode
}

// A node whose secret all peers reject does not become active as a separate cluster.
func TestNodeWithWrongSecretStaysInactive(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3)
	stranger := s.nodes[2]
	stranger.setEnv("HOLDFAST_CLUSTER_SECRET", "another-secret-for-tests")
	for _, n := range s.nodes {
		n.start()
	}
	s.nodes[0].awaitRole("active")
	s.nodes[1].awaitRole("standby")
	decided := stranger.proc.Log.AwaitLine(t, "its decision", 0, func(l harness.Line) bool { return isRoleChange(l) || l.Field("event") == "ineligible for promotion" })
	if decided.Field("role") == "active" {
		t.Errorf("n3, which both others refuse, serves: %s", decided.Text)
	}
}

// A node with the wrong secret that starts alone does become active. That cannot be prevented, so
// both sides report the possible split brain.
func TestSeparateClusterIsReported(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 3, harness.DefaultFailureTimeout)
	stranger := s.nodes[2]
	stranger.setEnv("HOLDFAST_CLUSTER_SECRET", "another-secret-for-tests")
	stranger.start()
	stranger.awaitRole("active")
	s.nodes[0].start()
	s.nodes[1].start()
	s.nodes[0].awaitRole("active")
	for _, n := range []*node{s.nodes[0], stranger} {
		n.proc.Log.AwaitLine(t, "that another cluster may serve", 0, func(l harness.Line) bool { return l.Field("event") == "another cluster" })
		if _, body, err := n.get("/v1/cluster"); err != nil || !strings.Contains(body, `"trouble":"nodes that refuse it, or that it refuses, may serve as well`) {
			t.Errorf("%s says of the cluster: %s, %v", n.name, body, err)
		}
		if _, body, err := n.get("/"); err != nil || !strings.Contains(body, "Possible split brain:</strong> "+n.name+" is active, but nodes that refuse it") {
			t.Errorf("%s: its dashboard does not say so (%v)", n.name, err)
		}
	}
}
