package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/storage/tokenmark"
	"holdfast/internal/test/harness"
	"holdfast/internal/test/testenv"
	"holdfast/wire"
)

func TestBothPortsServeOneTable(t *testing.T) {
	d := startInProcess(t)
	c := harness.Dial(t, d.nativeAddr, "")
	token := c.MustAcquire("job", time.Minute)

	status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=job&try=1")
	if status != http.StatusConflict || !strings.Contains(body, "not-granted") {
		t.Errorf("a key held over TCP got the response %d %s over HTTP", status, body)
	}
	if status, body = httpRequest(t, "POST", fmt.Sprintf("http://%s/v1/release?key=job&token=%d", d.httpAddr, token)); status != http.StatusOK {
		t.Errorf("release over HTTP got the response %d %s", status, body)
	}
	if next := c.MustAcquire("job", time.Minute); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
	if status, _ := httpRequest(t, "GET", "http://"+d.httpAddr+"/readyz"); status != http.StatusOK {
		t.Errorf("readyz returns %d", status)
	}
}

// On one CPU the server raises GOMAXPROCS to 2, so that a flooding client cannot monopolize the
// scheduler. An explicit GOMAXPROCS takes precedence.
func TestTwoThreadsOnOneProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for setting, want := range map[string]int{"1": 1, "": 2} {
		runtime.GOMAXPROCS(1)
		t.Setenv("GOMAXPROCS", setting)
		startInProcess(t)
		if threads := runtime.GOMAXPROCS(0); threads != want {
			t.Errorf("GOMAXPROCS=%s: Go runs %d threads at a time", setting, threads)
		}
	}
}

func TestStartLine(t *testing.T) {
	d := startInProcess(t)
	var line map[string]any
	if err := json.Unmarshal([]byte(strings.SplitN(d.log.Text(), "\n", 2)[0]), &line); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]any{
		"level": "INFO", "msg": "started", "node": "n1", "component": "server", "version": version, "auth": "off",
		"native": d.nativeAddr, "http": d.httpAddr,
	} {
		if line[key] != want {
			t.Errorf("%s is %v, want %v", key, line[key], want)
		}
	}
	if strings.HasSuffix(d.nativeAddr, ":0") || strings.HasSuffix(d.httpAddr, ":0") {
		t.Errorf("the line names %s and %s, not the ports that were chosen", d.nativeAddr, d.httpAddr)
	}
}

func TestStartLineNamesDashboard(t *testing.T) {
	const advertise = "HOLDFAST_ADVERTISE_HTTP="
	for _, c := range []struct {
		vars []string
		want any // nil if the field is absent
	}{
		{[]string{advertise + "http://n2:7621,http://localhost:7631"}, "http://localhost:7631/"},
		{[]string{advertise + "https://locks.example,n2:7621", "HOLDFAST_BASE_PATH=/locks"}, "https://locks.example/locks/"},
		{[]string{advertise + "n2:7621", "HOLDFAST_UI=off"}, nil},
		{nil, nil}, // port 0 is not advertised
	} {
		d := startInProcess(t, c.vars...)
		line := d.log.AwaitLine(t, "the start", 0, func(l harness.Line) bool { return l.Field("msg") == "started" })
		if got := line.Fields["dashboard"]; got != c.want {
			t.Errorf("%q: dashboard is %v, want %v", c.vars, got, c.want)
		}
	}
}

func TestAuthOnBothPorts(t *testing.T) {
	const token = "correct-horse-battery"
	d := startInProcess(t, "HOLDFAST_AUTH_TOKEN="+token)
	harness.Dial(t, d.nativeAddr, token).MustAcquire("job", time.Minute)
	for _, wrong := range []string{"", "correct-horse-batter", token + "x", "wrong-horse-battery"} {
		c := harness.DialRaw(t, d.nativeAddr)
		if r := c.Do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(wrong)}); r.Code != wire.CodeUnauthenticated || !c.AwaitClose() {
			t.Errorf("hello with %q got the response %+v", wrong, r)
		}
		if status, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/lock?key=job", "X-Holdfast-Auth: "+wrong); status != http.StatusUnauthorized {
			t.Errorf("HTTP with %q got the response %d %s", wrong, status, body)
		}
	}
	for _, header := range []string{"X-Holdfast-Auth: " + token, "Authorization: Bearer " + token} {
		if status, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/lock?key=job", header); status != http.StatusOK {
			t.Errorf("HTTP with the token got the response %d %s", status, body)
		}
	}
	if strings.Contains(d.log.Text(), token) || strings.Contains(d.log.Text(), "wrong-horse") {
		t.Errorf("a token shows in the log:\n%s", d.log.Text())
	}
}

func TestConnectionsOfBothPortsCountTogether(t *testing.T) {
	for _, limit := range []string{"HOLDFAST_MAX_CONNECTIONS=3", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=3"} {
		t.Run(limit, func(t *testing.T) {
			d := startInProcess(t, limit)
			first, second := harness.Dial(t, d.nativeAddr, ""), harness.Dial(t, d.nativeAddr, "")
			web := harness.DialRaw(t, d.httpAddr)
			web.Net.Write([]byte("GET /v1/node HTTP/1.1\r\nHost: localhost\r\n\r\n"))
			if line, _ := web.Reader.ReadString('\n'); !strings.Contains(line, " 200 ") {
				t.Fatalf("the third connection, over HTTP, got the response %q", line)
			}

			fourth := harness.DialRaw(t, d.nativeAddr)
			if r := fourth.Do(wire.Request{Op: wire.OpHello, Version: wire.Version}); r.Code != wire.CodeLimit || !fourth.AwaitClose() {
				t.Errorf("the fourth, over TCP, got the response %+v", r)
			}
			fifth := harness.DialRaw(t, d.httpAddr)
			fifth.Net.Write([]byte("GET /v1/node HTTP/1.1\r\nHost: localhost\r\n\r\n"))
			if line, _ := fifth.Reader.ReadString('\n'); !strings.Contains(line, " 503 ") {
				t.Errorf("the fifth, over HTTP, got the response %q", line)
			}

			// Admitted connections keep working, and closing one frees its slot.
			first.MustAcquire("job", time.Minute)
			second.Net.Close()
			web.Net.Close()
			awaitAdmission(t, d)
		})
	}
}

// awaitAdmission polls until the daemon accepts a native connection.
func awaitAdmission(t *testing.T, d *testDaemon) {
	t.Helper()
	harness.Poll(t, "a free connection slot", func() bool {
		return harness.DialRaw(t, d.nativeAddr).Do(wire.Request{Op: wire.OpHello, Version: wire.Version}).Status == wire.StatusWelcome
	})
}

// A graceful shutdown responds to every waiter on both ports, and exits with code 0.
func TestGracefulStopAnswersWaiters(t *testing.T) {
	d := startInProcess(t)
	holder := harness.Dial(t, d.nativeAddr, "")
	holder.MustAcquire("job", time.Minute)

	const waiters = 50
	var native []*harness.Conn
	for range waiters {
		c := harness.Dial(t, d.nativeAddr, "")
		c.Send(wire.Request{Op: wire.OpAcquire, Key: []byte("job")})
		if c.Do(wire.Request{Op: wire.OpPing}).Op != wire.OpPing { // after the pong, the acquire is known to be queued
			t.Fatal("no pong")
		}
		native = append(native, c)
	}
	type answer struct {
		status int
		body   string
		err    error
	}
	polls := make(chan answer, waiters)
	for range waiters {
		go func() {
			status, body, err := tryHTTPRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=job&wait=40&poll=40")
			polls <- answer{status, body, err}
		}()
	}
	awaitWaiters(t, d, 2*waiters)
	d.stop()

	for _, c := range native {
		var answered, pushed bool
		for !answered || !pushed {
			r := c.Read()
			answered = answered || r.Op == wire.OpAcquire && r.Status == wire.StatusMoved && len(r.Addr) == 0
			pushed = pushed || r.Op == wire.OpMoved && len(r.Addr) == 0
		}
		if !c.AwaitClose() {
			t.Error("the connection stays open")
		}
	}
	for range waiters {
		if a := <-polls; a.err != nil || a.status != http.StatusServiceUnavailable {
			t.Errorf("a long poll got the response %d %s (%v), want 503", a.status, a.body, a.err)
		}
	}
	if code := d.waitForExit(t); code != exitOK {
		t.Errorf("exit code %d; log:\n%s", code, d.log.Text())
	}
	if _, err := net.Dial("tcp", d.nativeAddr); err == nil {
		t.Error("the native port is still open")
	}
}

// awaitWaiters polls until n acquires are queued for the key "job".
func awaitWaiters(t *testing.T, d *testDaemon, n int) {
	t.Helper()
	harness.Poll(t, fmt.Sprint(n, " waiters"), func() bool {
		var view struct {
			Total int `json:"waiters_total"`
		}
		_, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/lock?key=job&waiters=0")
		if err := json.Unmarshal([]byte(body), &view); err != nil {
			t.Fatal(err)
		}
		return view.Total == n
	})
}

// /readyz fails as soon as the shutdown begins, but requests are still served during the drain
// delay.
func TestDrainDelay(t *testing.T) {
	const delay = 3 * time.Second // enough for the steps below, even on a busy machine
	d := startInProcess(t, "HOLDFAST_DRAIN_DELAY="+delay.String())
	c := harness.Dial(t, d.nativeAddr, "")
	begin := time.Now()
	d.stop()
	d.awaitLog(t, "stopping")
	harness.Poll(t, "/readyz to fail", func() bool { // readiness changes just after the log line
		status, _ := httpRequest(t, "GET", "http://"+d.httpAddr+"/readyz")
		return status == http.StatusServiceUnavailable
	})
	c.MustAcquire("job", time.Minute)
	harness.Dial(t, d.nativeAddr, "").MustAcquire("another", time.Minute)
	if status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=third"); status != http.StatusOK {
		t.Errorf("while draining HTTP responded with %d %s", status, body)
	}
	if status, _ := httpRequest(t, "GET", "http://"+d.httpAddr+"/livez"); status != http.StatusOK {
		t.Errorf("while draining livez responded with %d", status)
	}
	if code := d.waitForExit(t); code != exitOK {
		t.Errorf("exit code %d", code)
	}
	if took := time.Since(begin); took < delay {
		t.Errorf("stopped after %v, before the drain delay was over", took)
	}
}

// runCommand runs a holdfastd command line in this process, and returns its exit code and output.
func runCommand(t *testing.T, args []string, vars ...string) (code int, stdout, stderr string) {
	t.Helper()
	testenv.Set(t, vars...)
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	var out, err bytes.Buffer
	code = run(ctx, args, &out, &err)
	return code, out.String(), err.String()
}

func TestStartFailures(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	addr := taken.Addr().String()

	damaged := t.TempDir()
	if err := os.WriteFile(filepath.Join(damaged, "token-mark"), []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	inUse := t.TempDir()
	dir, _, err := tokenmark.Open(inUse)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()

	for name, c := range map[string]struct {
		vars []string
		code int
		want string
	}{
		"configuration": {[]string{"HOLDFAST_MAX_KEYS=0", "HOLDFAST_TLS_CA=/none"}, exitUsage, "holdfastd: 2 problems in the configuration:\n" +
			"  HOLDFAST_MAX_KEYS: \"0\" is out of range; allowed: 1 to 1000000000\n  HOLDFAST_TLS_CA: stat /none: no such file or directory\n"},
		"native port": {[]string{"HOLDFAST_NATIVE_ADDR=" + addr}, exitFailed, "HOLDFAST_NATIVE_ADDR: listen tcp " + addr + ": bind: address already in use; stop the process that uses the port"},
		"HTTP port":   {[]string{"HOLDFAST_HTTP_ADDR=" + addr}, exitFailed, "HOLDFAST_HTTP_ADDR: listen tcp " + addr + ": bind: address already in use; stop the process that uses the port"},
		"anonymous":   {[]string{"HOLDFAST_HTTP_ADDR=:0"}, exitUsage, "HOLDFAST_HTTP_ADDR: :0 is beyond loopback, and authentication is off"},
		"foreign":     {[]string{"HOLDFAST_HTTP_ADDR=192.0.2.1:7621", "HOLDFAST_ALLOW_ANONYMOUS=true"}, exitFailed, "HOLDFAST_HTTP_ADDR: listen tcp 192.0.2.1:7621: bind: " + syscall.EADDRNOTAVAIL.Error() + "; use an address of this machine"},
		"damage":      {[]string{"HOLDFAST_DATA_DIR=" + damaged}, exitFailed, "HOLDFAST_DATA_DIR: token mark " + damaged + "/token-mark: is damaged or truncated (8 bytes)"},
		"in use":      {[]string{"HOLDFAST_DATA_DIR=" + inUse}, exitFailed, "HOLDFAST_DATA_DIR: data directory " + inUse + ": in use by another process, PID "},
		"no parent":   {[]string{"HOLDFAST_DATA_DIR=" + inUse + "/a/b"}, exitFailed, "HOLDFAST_DATA_DIR: create data directory: mkdir " + inUse + "/a/b: no such file or directory"},
	} {
		t.Run(name, func(t *testing.T) {
			vars := append([]string{"HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0"}, c.vars...)
			code, stdout, stderr := runCommand(t, nil, vars...)
			if code != c.code || stdout != "" || !strings.Contains(stderr, c.want) {
				t.Errorf("exit code %d, printed %q and %q; want %d and %q", code, stdout, stderr, c.code, c.want)
			}
		})
	}
}

// Tokens continue above the stored high-water mark even if the clock is behind it. A mark one hour
// ahead simulates a clock that was set back by an hour.
func TestClockSetBack(t *testing.T) {
	dir := t.TempDir()
	d := startInProcess(t, "HOLDFAST_DATA_DIR="+dir)
	now := harness.Dial(t, d.nativeAddr, "").MustAcquire("job", time.Minute)
	d.stop()
	d.waitForExit(t)

	const hour = 8 * 2_000_000 * 3600 // one hour, in fencing tokens
	marks, stored, err := tokenmark.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if stored <= now {
		t.Errorf("mark %d is not above the token %d", stored, now)
	}
	if err := marks.Store(now + hour); err != nil {
		t.Fatal(err)
	}
	marks.Close()

	d = startInProcess(t, "HOLDFAST_DATA_DIR="+dir)
	if got := harness.Dial(t, d.nativeAddr, "").MustAcquire("next job", time.Minute); got <= now+hour {
		t.Errorf("token %d is not above the mark %d", got, now+hour)
	}
}

func TestCommandLine(t *testing.T) {
	goVersion := runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH
	for _, c := range []struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		{[]string{"--version"}, exitOK, "holdfastd " + version + " (" + goVersion + ")\n", ""},
		{[]string{"--foo"}, exitUsage, "", "holdfastd: unknown flag: --foo; see holdfastd --help\n"},
		{[]string{""}, exitUsage, "", "holdfastd: unexpected argument \"\"; see holdfastd --help\n"},
		{[]string{"serve"}, exitUsage, "", "holdfastd: unexpected argument \"serve\"; see holdfastd --help\n"},
		{[]string{"--version", "v"}, exitUsage, "", "holdfastd: unexpected argument \"v\"; see holdfastd --help\n"},
		{[]string{"healthcheck", "-h", "n1"}, exitUsage, "", "holdfastd: unexpected argument \"n1\"; see holdfastd --help\n"},
		{[]string{"--check-config", "-h", "n1"}, exitUsage, "", "holdfastd: unexpected argument \"n1\"; see holdfastd --help\n"},
		{[]string{"healthcheck", "n1"}, exitUsage, "", "holdfastd: unexpected argument \"n1\"; see holdfastd --help\n"},
	} {
		code, stdout, stderr := runCommand(t, c.args)
		if code != c.code || stdout != c.stdout || stderr != c.stderr {
			t.Errorf("%q: exit code %d, printed %q and %q; want %d, %q and %q", c.args, code, stdout, stderr, c.code, c.stdout, c.stderr)
		}
	}
}

func TestHelp(t *testing.T) {
	for _, arg := range []string{"--help", "-h", "healthcheck --help", "--check-config -h", "test-server -h", "--version -h"} {
		code, stdout, stderr := runCommand(t, strings.Fields(arg), "HOLDFAST_MAX_KEYS=nonsense")
		if code != exitOK || stderr != "" {
			t.Errorf("exit code %d, %q", code, stderr)
		}
		testenv.Golden(t, "testdata/help.txt", stdout)
	}
}

func TestCheckConfig(t *testing.T) {
	const token = "correct-horse-battery"
	file := "testdata/check-config.token"
	if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(file)

	code, stdout, stderr := runCommand(t, []string{"--check-config"}, "HOLDFAST_NODE=n1", "HOLDFAST_MAX_KEYS=5", "HOLDFAST_AUTH_TOKEN_FILE="+file,
		"HOLDFAST_ALLOWED_HOSTS=a.example, b.example", "STATE_DIRECTORY=testdata")
	if code != exitOK || stderr != "" {
		t.Errorf("exit code %d, %q", code, stderr)
	}
	testenv.Golden(t, "testdata/check-config-good.txt", stdout)

	code, stdout, stderr = runCommand(t, []string{"--check-config"}, "HOLDFAST_NODE=n1", "HOLDFAST_MAX_KEYS=many", "HOLDFAST_AUTH_TOKEN=secret", "HOLDFAST_MAX_LESE=1m", "HOLDFAST_MAX_LEASE=1s",
		"STATE_DIRECTORY=testdata")
	if code != exitUsage {
		t.Errorf("exit code %d", code)
	}
	testenv.Golden(t, "testdata/check-config-bad.txt", stdout+stderr)
}

func TestHealthcheck(t *testing.T) {
	d := startInProcess(t)
	code, stdout, stderr := runCommand(t, []string{"healthcheck"}, "HOLDFAST_HTTP_ADDR="+d.httpAddr, "HTTP_PROXY=http://127.0.0.1:9")
	if code != exitOK || stdout != "ready\n" {
		t.Errorf("exit code %d, printed %q and %q", code, stdout, stderr)
	}
	_, port, _ := net.SplitHostPort(d.httpAddr)
	if code, _, stderr = runCommand(t, []string{"healthcheck"}, "HOLDFAST_HTTP_ADDR=:"+port); code != exitOK {
		t.Errorf("with a wildcard: exit code %d, %q", code, stderr)
	}
	d.stop()
	d.waitForExit(t)
	code, _, stderr = runCommand(t, []string{"healthcheck"}, "HOLDFAST_HTTP_ADDR="+d.httpAddr)
	if code != exitFailed || !strings.Contains(stderr, "holdfastd healthcheck: ") || !strings.Contains(stderr, "connection refused") {
		t.Errorf("without a server: exit code %d, %q", code, stderr)
	}
	// The exit code is 1, not 2, even for an invalid configuration.
	if code, _, _ = runCommand(t, []string{"healthcheck"}, "HOLDFAST_HTTP_ADDR=non sense"); code != exitFailed {
		t.Errorf("with a bad address: exit code %d", code)
	}
	if code, _, _ = runCommand(t, []string{"healthcheck"}, "HOLDFAST_HTTP_ADDR=127.0.0.1:0"); code != exitFailed {
		t.Errorf("with port 0: exit code %d", code)
	}
}
