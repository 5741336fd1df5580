package main

import (
	"context"
	"io"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/testenv"
	"holdfast/internal/web"
	"holdfast/internal/web/webtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(harness.WithPrograms(m, harness.Holdfastd)) }

// daemonEnv returns the environment of a test daemon, which has ephemeral ports and a JSON log,
// followed by vars.
func daemonEnv(vars ...string) []string {
	return append(harness.ServerEnv("HOLDFAST_NODE=n1", "HOLDFAST_LOG_FORMAT=json"), vars...)
}

// testDaemon is a daemon under test, running in this process or as a child process.
type testDaemon struct {
	log                  *harness.Log
	nativeAddr, httpAddr string
	process              *harness.Process // nil for an in-process daemon

	// In-process only.
	stop     context.CancelFunc // requests a shutdown
	exitCode chan int
}

// startInProcess runs a daemon in the test's process and waits until it has started.
func startInProcess(t *testing.T, vars ...string) *testDaemon {
	t.Helper()
	testenv.Set(t, daemonEnv(vars...)...)
	ctx, cancel := context.WithCancel(context.Background())
	d := &testDaemon{log: harness.NewLog(), stop: cancel, exitCode: make(chan int, 1)}
	go func() { d.exitCode <- run(ctx, nil, io.Discard, d.log) }()
	t.Cleanup(func() {
		cancel()
		d.waitForExit(t)
	})
	d.nativeAddr, d.httpAddr = harness.AwaitListening(t, d.log)
	return d
}

// startProcess runs holdfastd as a child process and waits until it has started.
func startProcess(t *testing.T, vars ...string) *testDaemon {
	t.Helper()
	return newTestDaemon(harness.StartServer(t, harness.Holdfastd, daemonEnv(vars...)...))
}

func newTestDaemon(s *harness.Server) *testDaemon {
	return &testDaemon{log: s.Log, nativeAddr: s.NativeAddr, httpAddr: s.HTTPAddr, process: s.Process}
}

// launchProcess is like startProcess, but does not wait for the startup.
func launchProcess(t *testing.T, vars ...string) *testDaemon {
	t.Helper()
	return launchCommand(t, exec.Command(harness.Holdfastd.Path()), vars...)
}

// launchCommand is like launchProcess for a command that execs holdfastd.
func launchCommand(t *testing.T, cmd *exec.Cmd, vars ...string) *testDaemon {
	t.Helper()
	cmd.Env = append(daemonEnv(harness.StateEnv(t)), vars...)
	p := harness.Start(t, cmd)
	return &testDaemon{log: p.Log, process: p}
}

// waitForExit waits for the daemon to exit and returns its exit code. It can be called repeatedly.
func (d *testDaemon) waitForExit(t *testing.T) int {
	t.Helper()
	if d.process != nil {
		return d.process.Wait()
	}
	select {
	case code := <-d.exitCode:
		d.exitCode <- code
		return code
	case <-time.After(harness.Timeout):
		t.Fatalf("timed out waiting for the daemon to exit; log:\n%s", d.log.Text())
		return 0
	}
}

// awaitLog returns the fields of the next log line with the message msg, and skips the lines before it.
func (d *testDaemon) awaitLog(t *testing.T, msg string) map[string]any {
	t.Helper()
	return d.log.Next(t, strconv.Quote(msg), func(l harness.Line) bool { return l.Field("msg") == msg }).Fields
}

// httpRequest sends a request on a new connection and returns the response's status and body.
func httpRequest(t *testing.T, method, url string, header ...string) (int, string) {
	t.Helper()
	status, body, err := tryHTTPRequest(t, method, url, header...)
	if err != nil {
		t.Fatal(err)
	}
	return status, body
}

// loadContract returns the OpenAPI contract that every HTTP response is validated against. It is
// cached, because loading it takes longer than a request.
var loadContract = sync.OnceValues(func() (*webtest.Contract, error) { return webtest.Load(web.OpenAPI) })

func tryHTTPRequest(t *testing.T, method, url string, header ...string) (int, string, error) {
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		return 0, "", err
	}
	for _, h := range header {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	contract, err := loadContract()
	if err != nil {
		return 0, "", err
	}
	client := http.Client{Transport: contract.Transport(t, &http.Transport{DisableKeepAlives: true}), Timeout: harness.Timeout}
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}
