package main

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// statusDocument is the output of status -o json.
type statusDocument struct {
	Active   string
	Problems []string
	Held     *int
}

func (s *testServer) awaitStatus(found func(*statusDocument) bool) *statusDocument {
	s.t.Helper()
	var o cliResult
	var status *statusDocument
	if !harness.Eventually(func() bool {
		o, status = s.runCLI("status", "-o", "json"), new(statusDocument)
		return json.Unmarshal([]byte(o.stdout), status) == nil && found(status)
	}) {
		s.t.Fatalf("timed out waiting for the cluster's status: %+v", o)
	}
	return status
}

// Commands sent to a standby reach the active node, before and after a switchover and a crash.
func TestOperateCluster(t *testing.T) {
	t.Parallel()
	nodes := startServers(t, harness.NewCluster(t, 3))
	nodes[0].awaitStatus(func(s *statusDocument) bool { return s.Active != "" && len(s.Problems) == 0 })
	from := nodes[1] // a standby
	token := from.acquireKeys("job")[0]
	if out := from.mustRunCLI("ls"); !strings.Contains(out, token) {
		t.Errorf("ls at a standby: %s", out)
	}
	watch := from.startCLI("", "watch")
	watch.wantEvent("  watching  ", "n1")
	if o := from.runCLI("__complete", "handoff", ""); !strings.HasPrefix(o.stdout, "n2\nn3\n:") {
		t.Errorf("completion: %+v", o)
	}
	for args, want := range map[string]string{
		"n1": "n1 is already the active node", "n9": "n9 is not a node of this cluster", "n2": "needs a terminal",
	} {
		if o := from.runCLI("handoff", args); o.code != exitFailure || !strings.Contains(o.stderr, want) {
			t.Errorf("handoff %s: %+v", args, o)
		}
	}
	if out := from.mustRunCLI("handoff", "n3", "--yes"); !strings.HasPrefix(out, "n3 is the active node: it took ") {
		t.Errorf("handoff: %s", out)
	}
	watch.wantEvent("  watching  ", "n3")
	if out := from.mustRunCLI("status"); !strings.Contains(out, "failback is off") || !strings.Contains(out, "'holdfast handoff n1'") {
		t.Errorf("status after the switchover: %s", out)
	}
	if out := from.mustRunCLI("show", "job"); !strings.Contains(out, token) {
		t.Errorf("show after the switchover: %s", out)
	}

	nodes[2].process.Kill()
	from.awaitStatus(func(s *statusDocument) bool { return s.Active == "n1" && s.Held != nil && *s.Held == 1 })
	watch.wantEvent("  interrupted  ")
	watch.wantEvent("  watching  ", "n1")
	if o := from.runCLI("status"); o.code != 0 || strings.Count(o.stdout, "n3 is down") != 1 {
		t.Errorf("status without n3: %+v", o)
	}
	watch.signal(syscall.SIGINT)
	watch.wantExit(0)

	nodes[0].process.Kill()
	nodes[1].awaitStatus(func(s *statusDocument) bool { return s.Active == "n2" && s.Held != nil })
}

func TestForceRelease(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	token := s.acquireKeys("job")[0]
	for _, c := range []struct {
		args   []string
		code   int
		stderr string
	}{
		{[]string{"job"}, exitFailure, "confirmation needs a terminal. To skip it, repeat the command with --yes"},
		{[]string{"free", "--yes"}, exitLost, "nobody holds free"},
		{[]string{"job", "--yes", "--token", "8"}, exitLost, "token 8 does not hold job"},
		{[]string{"job", "--yes", "--token", token}, 0, "job is held by owner-of-job"},
	} {
		if o := s.runCLI(append([]string{"force-release", "--reason", "a test"}, c.args...)...); o.code != c.code || !strings.Contains(o.stderr, c.stderr) {
			t.Errorf("%v: %+v; want %d and %q", c.args, o, c.code, c.stderr)
		}
	}
	s.wantFree("job")

	tokens := []string{s.mustRunCLI("acquire", "gpu", "--lease=30s", "--slots", "3", "--owner", "a"), s.mustRunCLI("acquire", "gpu", "--lease=30s", "--slots", "3", "--owner", "b")}
	if o := s.runCLI("force-release", "gpu", "--reason", "a test", "--yes"); o.code != exitFailure || !strings.Contains(o.stderr, "2 hold gpu: name one by --token") {
		t.Errorf("of several: %+v", o)
	}
	if out := s.mustRunCLI("force-release", "gpu", "--reason", "a test", "--yes", "--token", tokens[1], "-o", "json"); !strings.Contains(out, `"owner": "b"`) {
		t.Errorf("one of several: %s", out)
	}
}

func TestRemoveWaiter(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	h := s.holdLock("job")
	var waiters []*cliProcess
	for _, owner := range []string{"first", "second"} {
		waiters = append(waiters, s.startCLI("", "acquire", "job", "--lease=30s", "--owner", owner, "--wait", "1h"))
		h.awaitWaiter()
	}
	remove := func(args ...string) cliResult {
		return s.runCLI(append([]string{"remove-waiter", "job", "--reason", "a test"}, args...)...)
	}
	if o := remove("--yes"); o.code != exitFailure || !strings.Contains(o.stderr, "2 wait for job: name one by --position or --ticket") {
		t.Errorf("without saying whom: %+v", o)
	}
	if o := remove("--yes", "--position", "3"); o.code != exitLost {
		t.Errorf("a third: %+v", o)
	}
	if o := remove("--position", "2"); o.code != exitFailure || !strings.Contains(o.stderr, "--yes") {
		t.Errorf("without --yes: %+v", o)
	}
	if o := remove("--yes", "--position", "2"); o.stdout != "second does not wait for job any more\n" {
		t.Errorf("%+v", o)
	}
	if o := waiters[1].wantExit(exitNotAcquired); !strings.Contains(o.stderr, "an operator removed it from the queue") {
		t.Errorf("the one who was removed: %+v", o)
	}
	h.release()
	waiters[0].wantExit(0)
}
