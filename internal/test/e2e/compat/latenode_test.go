//go:build linux

package compat

import (
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
)

const lateNode = "n3 is not connected"

// While n3 is late, only the requests that need a higher cluster version are refused. The clients know
// only a standby, which forwards.
func TestLateNode(t *testing.T) {
	needClients(t)
	t.Parallel()
	for name, mode := range map[string]string{"ack": ackMode, "raft": raftMode} {
		runParallel(t, name, func(t *testing.T) {
			nodes := newCluster(t, mode, "HOLDFAST_CLUSTER_SECRET=a-secret-for-tests", "HOLDFAST_AUTH_TOKEN="+requestToken,
				"HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=1000")
			for _, n := range nodes { // Raft keeps its version through a restart, so it must not have risen
				n.authToken = requestToken
				n.start(currentVersion, holdVersion)
			}
			awaitSync(nodes)
			for _, n := range nodes {
				n.stop(syscall.SIGKILL)
			}
			standby, late := nodes[1], nodes[2]
			nodes[0].start(currentVersion)
			standby.start(currentVersion)
			awaitSync(nodes[:2])
			standby.awaitRefusal(http.StatusServiceUnavailable, "unavailable", lateNode)
			runLatePrograms(t, standby)

			late.start(currentVersion, holdVersion)
			standby.awaitRefusal(http.StatusConflict, "upgrade-needed", "n3 runs an older release")
			late.stop(syscall.SIGKILL)
			standby.awaitRefusal(http.StatusConflict, "upgrade-needed", lateNode)
		})
	}
}

// awaitRefusal waits until n refuses a weight over HTTP and WebSocket, and checks that it grants a plain lock.
func (n *node) awaitRefusal(status int, code, reason string) {
	n.t.Helper()
	harness.Poll(n.t, code+": "+reason, func() bool {
		var problem struct{ Code, Detail string }
		got := n.request("POST", "/v1/acquire?key=gpu&slots=8&weight=2", &problem)
		return got == status && problem.Code == code && strings.Contains(problem.Detail, reason)
	})
	if got := n.acquireOverWebSocket(); got.Code != code {
		n.t.Errorf("WebSocket: %+v, want %s", got, code)
	}
	n.post(http.StatusOK, "/v1/acquire?key=plain&slots=8")
}

// runLatePrograms checks that the clients keep a lock while they are refused for longer than its lease.
func runLatePrograms(t *testing.T, n *node) {
	processes := map[string]*harness.Process{}
	omitsReason := map[string]bool{}
	for _, v := range append([]version{currentVersion}, lastInGate(releasesWhere(version.hasWeights))...) {
		omitsReason[v.name+" js"] = !v.hasTicketOutcomes() // it gives the reason since 0.2.3
		// A released client can drop the reason if its wait ends just before a retry. With a long wait,
		// it gives up after 10 s of refusals instead.
		wait := "60"
		if v.name == currentVersion.name {
			wait = "7"
		}
		for language, args := range map[string][]string{
			"python": v.pythonCommand("testdata/late.py", n.nativeAddr),
			"js":     v.javascriptCommand("testdata/late.mjs", n.nativeAddr),
			"java":   v.javaCommand(t, v, "Late", n.nativeAddr),
		} {
			processes[v.name+" "+language] = harness.Start(t, clientCommand(slices.Concat([]string{"env", "HOLDFAST_AUTH_TOKEN=" + requestToken}, args, []string{wait})))
		}
	}
	goLateProgram(t, n.nativeAddr)
	for name, p := range processes {
		code, out := p.Wait(), p.Log.Text()
		if code != 0 || !strings.Contains(out, "still held") || (!omitsReason[name] && !strings.Contains(out, lateNode)) {
			t.Errorf("%s exited with %d:\n%s", name, code, out)
		}
	}
}

// goLateProgram does what testdata/late.py does.
func goLateProgram(t *testing.T, addr string) {
	c, err := client.New([]string{addr}, client.WithAuthToken(requestToken))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	other, err := c.Acquire(t.Context(), "other", client.Shared(), client.WithLease(6*time.Second), client.WithAutoExtend())
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Acquire(t.Context(), "leader", client.WithValue("v"), client.WithWait(7*time.Second))
	if err == nil || !strings.Contains(err.Error(), lateNode) || other.Err() != nil {
		t.Errorf("go: %v; the other lock: %v", err, other.Err())
	}
}
