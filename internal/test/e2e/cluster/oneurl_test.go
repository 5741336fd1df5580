//go:build linux

package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/webtest"
)

// startHiddenCluster starts a Raft cluster whose standbys forward and whose advertised addresses
// are closed, as behind an ingress. Its leader is moved to nodes[0].
func startHiddenCluster(t *testing.T, env ...string) *testCluster {
	s := newCluster(t, 3, append([]string{raftMode, noFailback, "HOLDFAST_HTTP_STANDBY=forward"}, env...)...)
	s.assignDataDirs()
	for _, n := range s.nodes {
		n.setEnv("HOLDFAST_ADVERTISE_NATIVE", n.host+":17619")
		n.setEnv("HOLDFAST_ADVERTISE_HTTP", "http://"+n.host+":17619")
	}
	leader := s.startStoppedNodes()
	s.nodes = append([]*node{leader}, s.nodesExcept(leader)...)
	return s
}

// newRoundRobin returns an unstarted proxy that sends each request to the next node, starting with
// nodes[first]. It has no health checks and no retries.
func newRoundRobin(s *testCluster, first int) *httptest.Server {
	var requests atomic.Int32
	stopped, stop := context.WithCancel(context.Background())
	proxy := &httputil.ReverseProxy{
		Transport: s.httpClient.Transport, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			n := s.nodes[(first+int(requests.Add(1))-1)%len(s.nodes)]
			r.Out.URL.Scheme, r.Out.URL.Host = "http", n.host+":"+httpPort
		},
	}
	server := httptest.NewUnstartedServer(proxy)
	server.Config.ErrorLog = proxy.ErrorLog
	server.Config.BaseContext = func(net.Listener) context.Context { return stopped }
	s.t.Cleanup(func() { stop(); server.Close() })
	return server
}

// runJob is a "holdfast run" whose command runs until its input is closed.
type runJob struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.Closer
	output io.Reader
	log    strings.Builder
	pid    int // of the command
}

func startRunJob(t *testing.T, addr, lease string, env ...string) *runJob {
	j := &runJob{t: t}
	j.cmd = cliCommand(t.Context(), "--addr", addr, "-v", "run", "job", "--lease", lease, "--", "/bin/sh", "-c", "echo $$; read line; exit 0")
	j.cmd.Env = append(j.cmd.Env, env...)
	j.input, _ = j.cmd.StdinPipe()
	j.output, _ = j.cmd.StdoutPipe()
	j.cmd.Stderr = &j.log
	if err := j.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		j.input.Close()
		if j.cmd.Wait(); t.Failed() {
			t.Logf("holdfast run:\n%s", &j.log)
		}
	})
	return j
}

func (j *runJob) awaitCommand() {
	j.t.Helper()
	if _, err := fmt.Fscanln(j.output, &j.pid); err != nil {
		j.t.Fatalf("the command did not start: %v", err)
	}
}

func (j *runJob) finish(wantExitCode int) {
	j.t.Helper()
	j.input.Close()
	if j.cmd.Wait(); j.cmd.ProcessState.ExitCode() != wantExitCode {
		j.t.Fatalf("holdfast run: %v, want exit code %d", j.cmd.ProcessState, wantExitCode)
	}
}

// extensions returns how many extensions the node has granted since it started.
func (n *node) extensions() int {
	var state struct{ Replies struct{ Extended int } }
	if _, body, err := n.get("/v1/node"); err != nil || json.Unmarshal([]byte(body), &state) != nil {
		n.t.Fatalf("ask %s: %v, %s", n.name, err, body)
	}
	return state.Replies.Extended
}

// Behind a round-robin proxy, a job keeps its lock and a waiter its place, whichever node they
// reached.
func TestRunThroughOneURL(t *testing.T) {
	t.Parallel()
	faults := map[string]func(s *testCluster) (serving []*node){
		"killed leader": func(s *testCluster) []*node { s.nodes[0].kill(); return s.nodes[1:] },
		"frozen leader": func(s *testCluster) []*node { s.nodes[0].pause(); return s.nodes[1:] },
		"frozen relay":  func(s *testCluster) []*node { s.nodes[1].pause(); return s.nodesExcept(s.nodes[1]) },
		"rolling restart": func(s *testCluster) []*node {
			for _, n := range s.nodes {
				n.stop()
				s.startStoppedNodes()
			}
			return s.nodes
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startHiddenCluster(t, failureTimeout(strings.HasPrefix(name, "frozen")))
			proxy := newRoundRobin(s, 1)
			proxy.Start()
			holder := startRunJob(t, proxy.URL, "18s")
			holder.awaitCommand()
			waiter := startRunJob(t, proxy.URL, "18s")
			s.nodes[0].awaitState("a waiter", func(st nodeState) bool { return st.Waiters == 1 })

			serving := fault(s)
			before := map[*node]int{}
			for _, n := range serving {
				before[n] = n.extensions()
			}
			harness.Poll(t, "an extension, with the waiter still queued", func() bool {
				leader := s.awaitLeader(serving...)
				return leader.extensions() > before[leader] && leader.state().Waiters == 1
			})
			holder.finish(0)
			waiter.awaitCommand()
			waiter.finish(0)
		})
	}
}

// A job whose only route is a frozen standby ends before its lock passes to another client.
func TestRunThroughOneURLStopsBeforeItsLockIsLost(t *testing.T) {
	t.Parallel()
	s := startHiddenCluster(t)
	job := startRunJob(t, s.nodes[1].url(), "6s")
	job.awaitCommand()
	s.nodes[1].pause()
	if reply := s.nodes[0].callAPI("/v1/acquire", map[string]any{"key": "job", "lease": 30, "wait": 15}); reply.Status != "granted" {
		t.Fatalf("the next client got %+v", reply)
	}
	if syscall.Kill(job.pid, 0) == nil {
		t.Error("the command still runs, and another client holds its lock")
	}
	job.finish(76)
}

// The CLI needs only an HTTPS URL with a base path, and an auth token.
func TestCLIThroughOneURL(t *testing.T) {
	t.Parallel()
	s := startHiddenCluster(t, "HOLDFAST_BASE_PATH=/locks", "HOLDFAST_AUTH_TOKEN=a-token-for-this-test")
	proxy := newRoundRobin(s, 1)
	proxy.StartTLS()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	expect := func(exitCode int, pattern, command string, env ...string) {
		t.Helper()
		cmd := cliCommand(timeoutContext(t), strings.Fields(command)...)
		cmd.Env = append([]string{"HOLDFAST_ADDRS=" + proxy.URL + "/locks/", "HOLDFAST_TLS_CA=" + ca, "HOLDFAST_AUTH_TOKEN=a-token-for-this-test"}, env...)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitCode || !regexp.MustCompile(pattern).Match(out) {
			t.Errorf("holdfast %s: %v, want exit code %d and %q in:\n%s", command, cmd.ProcessState, exitCode, pattern, out)
		}
	}
	expect(0, "", "acquire held --lease 10m")
	for range s.nodes {
		expect(0, "done", "run job -- /bin/echo done")
		expect(0, `(?s)"problems": \[\].*"held": 1(.*"answers": true){3}`, "status -o json")
		expect(0, "1 held", "top --once")
	}
	expect(75, "is taken", "run held --try -- /bin/echo done")
	expect(0, "held", "ls")
	expect(125, "came from HOLDFAST_AUTH_TOKEN", "run job -- /bin/echo done", "HOLDFAST_AUTH_TOKEN=wrong")
	s.nodes[2].kill()
	for range s.nodes { // the proxy still sends every third request there
		expect(0, "done", "run job -- /bin/echo done")
	}
}

const (
	pythonTryScript = `
import sys
sys.path.insert(0, "../../../../clients/python")
import holdfast
holdfast.Client(sys.argv[1]).lock("job").acquire(wait=0)`
	javascriptTryScript = `
import { Client } from "../../../../clients/js/src/index.js";
await new Client(process.argv[1]).tryAcquire("job");`
)

// If a redirect leads to an address that cannot be reached, every client names it and a remedy.
func TestRedirectThatLeadsNowhere(t *testing.T) {
	harness.Need(t, "python3", "node")
	t.Parallel()
	s := newCluster(t, 2)
	closed := s.nodes[0].host + ":17619"
	s.nodes[0].setEnv("HOLDFAST_ADVERTISE_NATIVE", closed)
	s.nodes[0].setEnv("HOLDFAST_ADVERTISE_HTTP", "http://"+closed)
	s.start()
	ctx, standby := timeoutContext(t), s.nodes[1]
	var wg sync.WaitGroup
	for _, c := range []struct {
		cmd            *exec.Cmd
		target, remedy string
	}{
		{cliCommand(ctx, "--addr", standby.nativeAddr(), "run", "job", "--try", "--", "/bin/true"), closed, "HOLDFAST_NATIVE_STANDBY"},
		{cliCommand(ctx, "--addr", standby.url(), "run", "job", "--try", "--", "/bin/true"), `node "n1"`, "HOLDFAST_HTTP_STANDBY"}, // a tunnel uses no advertised address
		{cliCommand(ctx, "--http", standby.url(), "ls"), closed, "HOLDFAST_HTTP_STANDBY"},
		{exec.CommandContext(ctx, "python3", "-c", pythonTryScript, standby.nativeAddr()), closed, "HOLDFAST_NATIVE_STANDBY"},
		{exec.CommandContext(ctx, "node", "--input-type=module", "-e", javascriptTryScript, standby.nativeAddr()), closed, "HOLDFAST_NATIVE_STANDBY"},
	} {
		wg.Go(func() {
			if out, err := c.cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), c.target) || !strings.Contains(string(out), c.remedy) {
				t.Errorf("%.3q: %v, want %s and %s in:\n%s", c.cmd.Args, err, c.target, c.remedy, out)
			}
		})
	}
	defer wg.Wait()

	for _, args := range [][]string{{"run", "job", "--", "/bin/true"}, {"acquire", "job", "--lease=30s"}} {
		unlimited := cliCommand(ctx, append([]string{"--addr", standby.nativeAddr()}, args...)...)
		stderr, _ := unlimited.StderrPipe()
		if err := unlimited.Start(); err != nil {
			t.Fatal(err)
		}
		if line, _ := bufio.NewReader(stderr).ReadString('\n'); !strings.Contains(line, closed) || !strings.Contains(line, "HOLDFAST_NATIVE_STANDBY") {
			t.Errorf("%s without --wait keeps waiting, and says only %q", args[0], line)
		}
		unlimited.Process.Kill()
		unlimited.Wait()
	}
}

// At a standby, a WebSocket takes a lock and the dashboard offers to release it. The WebSocket ends
// when the leader freezes, instead of answering pings for it.
func TestBrowserAtAStandby(t *testing.T) {
	t.Parallel()
	s := startHiddenCluster(t, harness.DefaultFailureTimeout)
	standby := s.nodes[1]
	socket, _ := webtest.DialSocket(t, func() (net.Conn, error) { return s.dial(t.Context(), "tcp", standby.host+":"+httpPort) }, nil)
	defer socket.CloseNow()
	defer time.AfterFunc(2*harness.Timeout, func() { socket.CloseNow() }).Stop()
	webtest.Send(t, socket, `{"op":"acquire","lease":30,"id":1,"key":"page","bound":true}`)
	if messages, err := webtest.ReadUntil(socket, `"granted"`); err != nil {
		t.Fatalf("got %q, then %v", messages, err)
	}
	harness.Poll(t, "the action on the standby's page", func() bool {
		_, page, _ := standby.get("/ui/lock?key=page")
		return strings.Contains(page, "/ui/force?")
	})
	s.nodes[0].pause()
	webtest.Send(t, socket, `{"op":"ping","id":2}`)
	if messages, err := webtest.ReadUntil(socket, "pong"); websocket.CloseStatus(err) != 4307 {
		t.Errorf("got %q, then %v", messages, err)
	}
}
