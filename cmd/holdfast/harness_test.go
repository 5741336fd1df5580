package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// maxLifetime limits a process or a connection that lasts through several waits.
const maxLifetime = 3 * harness.Timeout

// The programs under test have the race detector if the test binary has it.
var holdfast, holdfastd = withRace(harness.Holdfast), withRace(harness.Holdfastd)

// noExitDelay removes the second for which the race detector would delay each exit.
const noExitDelay = "GORACE=atexit_sleep_ms=0"

func withRace(p harness.Program) harness.Program {
	p.Race = raceEnabled
	return p
}

// pollingNotice begins every run on macOS. Only TestRunSaysThatItPolls sees it.
const pollingNotice = "holdfast: this system tracks processes by polling, so one that detaches from the command at once can be missed\n"

// tracksByPolling is set on macOS, and with its logic on Linux.
var tracksByPolling bool

func TestMain(m *testing.M) {
	if tracksByPolling {
		holdfast.Tags = "maclogic"
	}
	goleak.VerifyTestMain(harness.WithPrograms(m, holdfast, holdfastd, harness.Holdfast, harness.Holdfastd))
}

// testServer is a holdfastd process started by a test.
type testServer struct {
	t          *testing.T
	nativeAddr string
	httpAddr   string
	process    *harness.Process
}

// startServer starts a server on ports that stay reserved after it has exited. env is added to its environment.
func startServer(t *testing.T, env ...string) *testServer {
	t.Helper()
	defaults := []string{noExitDelay, "HOLDFAST_NATIVE_ADDR=" + harness.ReserveAddr(t), "HOLDFAST_HTTP_ADDR=" + harness.ReserveAddr(t)}
	return newTestServer(t, harness.StartServer(t, holdfastd, append(defaults, env...)...))
}

// startServers is like startServer for the nodes of c.
func startServers(t *testing.T, c *harness.Cluster) (nodes []*testServer) {
	t.Helper()
	c.Program = holdfastd
	c.Env = append(c.Env, noExitDelay)
	for _, s := range c.Start(t) {
		nodes = append(nodes, newTestServer(t, s))
	}
	return nodes
}

// startClusterMember starts a node that a client may use although it lists other addresses too.
func startClusterMember(t *testing.T) *testServer {
	t.Helper()
	s := startServers(t, harness.NewCluster(t, 2))[0]
	harness.Poll(t, "an active node", func() bool { return strings.HasPrefix(s.runCLI("status").stdout, "Healthy") })
	return s
}

func newTestServer(t *testing.T, s *harness.Server) *testServer {
	return &testServer{t: t, nativeAddr: s.NativeAddr, httpAddr: s.HTTPAddr, process: s.Process}
}

// env returns the environment that points a command at this server.
func (s *testServer) env() []string {
	return []string{noExitDelay, "PATH=" + os.Getenv("PATH"), "HOLDFAST_ADDRS=" + s.nativeAddr, "HOLDFAST_HTTP_ADDRS=" + s.httpAddr}
}

// cliResult is the exit code and output of a holdfast command.
type cliResult struct {
	code           int
	stdout, stderr string
}

// runCLI runs holdfast in this process. It must not be used for the run command, which reaps all
// children of its process.
func runCLI(ctx context.Context, env []string, args ...string) cliResult {
	var stdout, stderr bytes.Buffer
	code := run(ctx, args, env, &stdout, &stderr)
	return cliResult{code, stdout.String(), stderr.String()}
}

func (s *testServer) runCLI(args ...string) cliResult {
	s.t.Helper()
	return runCLI(s.t.Context(), s.env(), args...)
}

// mustRunCLI runs a command that must succeed, and returns its stdout.
func (s *testServer) mustRunCLI(args ...string) string {
	s.t.Helper()
	o := s.runCLI(args...)
	if o.code != 0 {
		s.t.Fatalf("holdfast %s: exit code %d: %s", strings.Join(args, " "), o.code, o.stderr)
	}
	return strings.TrimSuffix(o.stdout, "\n")
}

// wantFree fails if the key is held.
func (s *testServer) wantFree(key string) {
	s.t.Helper()
	s.mustRunCLI("release", key, s.mustRunCLI("acquire", key, "--lease=30s", "--try"))
}

// wantHeld fails if the key is free.
func (s *testServer) wantHeld(key string) {
	s.t.Helper()
	if o := s.runCLI("acquire", key, "--lease=30s", "--try"); o.code != exitNotAcquired {
		s.t.Fatalf("acquire --try: exit code %d, %s%s; want the key to be held", o.code, o.stdout, o.stderr)
	}
}

// cliProcess is holdfast running as a child process.
type cliProcess struct {
	t      *testing.T
	cmd    *exec.Cmd
	stdout *bufio.Scanner
	stderr *outputBuffer
	done   chan struct{} // closed when the process has exited
}

// outputBuffer collects a process's output. It is safe for concurrent use.
type outputBuffer struct {
	written chan struct{} // signalled on each write

	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

func (o *outputBuffer) Write(b []byte) (int, error) {
	text := b
	if tracksByPolling {
		text = bytes.ReplaceAll(b, []byte(pollingNotice), nil)
	}
	if len(text) == 0 {
		return len(b), nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.written <- struct{}{}:
	default:
	}
	o.buf.Write(text)
	return len(b), nil
}

func (o *outputBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// startCLI starts holdfast as a child process. wrap, if not empty, is a shell script that ends with
// exec "$@".
func (s *testServer) startCLI(wrap string, args ...string) *cliProcess {
	s.t.Helper()
	argv := append([]string{holdfast.Path()}, args...)
	if wrap != "" {
		argv = append([]string{"/bin/sh", "-c", wrap, "sh"}, argv...)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = s.env()
	return startProcess(s.t, cmd)
}

func startProcess(t *testing.T, cmd *exec.Cmd) *cliProcess {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.SetReadDeadline(time.Now().Add(maxLifetime)); err != nil {
		t.Fatal(err)
	}
	p := &cliProcess{t: t, cmd: cmd, stdout: bufio.NewScanner(r), stderr: &outputBuffer{written: make(chan struct{}, 1)}, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = w, p.stderr
	cmd.WaitDelay = harness.Timeout
	err = cmd.Start()
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		cmd.Wait() // tests read the result from ProcessState
		close(p.done)
	}()
	t.Cleanup(func() {
		cmd.Process.Kill() // needed only after a failed test
		<-p.done
		r.Close()
	})
	return p
}

// nextLine returns the next line of stdout.
func (p *cliProcess) nextLine() string {
	p.t.Helper()
	if !p.stdout.Scan() {
		p.t.Fatalf("no line: %v; standard error: %s", p.stdout.Err(), p.stderr)
	}
	return p.stdout.Text()
}

func (p *cliProcess) wantLine(want string) {
	p.t.Helper()
	if got := p.nextLine(); got != want {
		p.t.Fatalf("standard output has %q; want %q", got, want)
	}
}

// awaitStderr waits until the process has written to stderr since the last call.
func (p *cliProcess) awaitStderr() {
	p.t.Helper()
	select {
	case <-p.stderr.written:
	case <-time.After(harness.Timeout):
		p.t.Fatal("nothing on standard error")
	}
}

func (p *cliProcess) signal(sig syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		p.t.Fatal(err)
	}
}

// wait waits for the process to exit, and returns its exit code, its unread stdout and its stderr.
func (p *cliProcess) wait() cliResult {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(harness.Timeout):
		p.t.Fatalf("the process does not end; standard error: %s", p.stderr)
	}
	var rest strings.Builder
	for p.stdout.Scan() {
		rest.WriteString(p.stdout.Text() + "\n")
	}
	return cliResult{p.cmd.ProcessState.ExitCode(), rest.String(), p.stderr.String()}
}

func (p *cliProcess) wantExit(code int) cliResult {
	p.t.Helper()
	o := p.wait()
	if o.code != code {
		p.t.Fatalf("exit code %d; want %d; standard error: %s", o.code, code, o.stderr)
	}
	return o
}

// lockHolder is a connection that holds a key and is notified of waiters.
type lockHolder struct {
	t     *testing.T
	conn  *session.Conn
	key   string
	token uint64
}

// holdLock acquires key on a new connection, waiting if necessary.
func (s *testServer) holdLock(key string) *lockHolder {
	s.t.Helper()
	c, err := session.Dial(s.t.Context(), s.nativeAddr, session.Config{Owner: "holder", Software: "test", Timeout: harness.Timeout})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), maxLifetime)
	s.t.Cleanup(cancel)
	c.InterruptOnDone(ctx)
	h := &lockHolder{t: s.t, conn: c, key: key}
	c.Queue(&wire.Request{Op: wire.OpAcquire, Flags: wire.FlagContended, ID: 1, Key: []byte(key), LeaseMS: 600_000})
	h.token = h.awaitReply(wire.OpAcquire, wire.StatusGranted).Token
	return h
}

// awaitReply skips frames up to one with the given op and status.
func (h *lockHolder) awaitReply(op wire.Op, status wire.Status) wire.Reply {
	h.t.Helper()
	var r wire.Reply
	for {
		if err := h.conn.Next(&r); err != nil {
			h.t.Fatalf("while waiting for %v %q: %v", op, status, err)
		}
		if r.Op == op && r.Status == status {
			return r
		}
	}
}

// awaitWaiter waits until another client queues for the key.
func (h *lockHolder) awaitWaiter() {
	h.t.Helper()
	h.awaitReply(wire.OpContended, wire.StatusPush)
}

func (h *lockHolder) release() {
	h.t.Helper()
	h.conn.Queue(&wire.Request{Op: wire.OpRelease, ID: 2, Key: []byte(h.key), Token: h.token})
	h.awaitReply(wire.OpRelease, wire.StatusReleased)
}

// mustReadFile returns the contents of a file.
func mustReadFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// failingWriter simulates a closed stdout.
type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }
