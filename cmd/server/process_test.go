package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// Fencing tokens must never repeat or decrease. A node that is killed and restarted within a second
// continues above all its earlier tokens, with or without a data directory.
func TestTokensRiseAcrossKills(t *testing.T) {
	t.Parallel()
	for name, vars := range map[string][]string{
		"without a data directory": nil,
		"with a data directory":    {"HOLDFAST_DATA_DIR=" + filepath.Join(t.TempDir(), "data"), "HOLDFAST_JOURNAL=off"},
	} {
		t.Run(name, func(t *testing.T) {
			var highest uint64
			for life := range 6 {
				d := startProcess(t, vars...)
				c := harness.Dial(t, d.nativeAddr, "")
				for i := range 50 {
					token := c.MustAcquire(fmt.Sprint("key-", i), time.Minute)
					if token <= highest {
						t.Fatalf("run %d, grant %d: token %d is not above %d", life, i, token, highest)
					}
					highest = token
				}
				d.process.Signal(syscall.SIGKILL)
				d.waitForExit(t)
			}
		})
	}
}

func TestSecondProcessOnOneDataDir(t *testing.T) {
	t.Parallel()
	dir := "HOLDFAST_DATA_DIR=" + t.TempDir()
	first := startProcess(t, dir)
	second := launchProcess(t, dir)
	if code := second.waitForExit(t); code != exitFailed || !strings.Contains(second.log.Text(), "in use by another process, PID ") {
		t.Errorf("exit code %d, log:\n%s", code, second.log.Text())
	}
	harness.Dial(t, first.nativeAddr, "").MustAcquire("job", time.Minute)
}

func TestSignalsShutDownGracefully(t *testing.T) {
	t.Parallel()
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		d := startProcess(t)
		c := harness.Dial(t, d.nativeAddr, "")
		d.process.Signal(sig)
		if r := c.Read(); r.Op != wire.OpMoved || len(r.Addr) != 0 || !c.AwaitClose() {
			t.Errorf("%v: the client got %+v, want M without an address, and a close", sig, r)
		}
		if code := d.waitForExit(t); code != exitOK || !strings.Contains(d.log.Text(), `"msg":"stopped"`) {
			t.Errorf("%v: exit code %d, log:\n%s", sig, code, d.log.Text())
		}
	}
}

func TestSecondSignalExitsImmediately(t *testing.T) {
	t.Parallel()
	d := startProcess(t, "HOLDFAST_DRAIN_DELAY=30m", "HOLDFAST_STOP_TIMEOUT=1h")
	d.process.Signal(syscall.SIGTERM)
	d.awaitLog(t, "stopping")
	d.process.Signal(syscall.SIGTERM)
	if code := d.waitForExit(t); code != exitFailed || !strings.Contains(d.log.Text(), "second signal: exiting immediately") {
		t.Errorf("exit code %d, log:\n%s", code, d.log.Text())
	}
}

// A client that never finishes its request cannot delay the exit beyond HOLDFAST_STOP_TIMEOUT.
func TestStopTimeout(t *testing.T) {
	t.Parallel()
	d := startProcess(t, "HOLDFAST_STOP_TIMEOUT=500ms")
	c := harness.DialRaw(t, d.httpAddr)
	c.Net.Write([]byte("POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\nExpect: 100-continue\r\n\r\n"))
	if line, _ := c.Reader.ReadString('\n'); !strings.Contains(line, " 100 ") {
		t.Fatalf("the request got the response %q, want that it waits for the body", line)
	}
	d.process.Signal(syscall.SIGTERM)
	if code := d.waitForExit(t); code != exitFailed || !strings.Contains(d.log.Text(), "HOLDFAST_STOP_TIMEOUT expired") {
		t.Errorf("exit code %d, log:\n%s", code, d.log.Text())
	}
}

func TestReload(t *testing.T) {
	t.Parallel()
	const before, after = "correct-horse-battery", "another-horse-battery"
	dir := t.TempDir()
	token, level := filepath.Join(dir, "token"), filepath.Join(dir, "level")
	write := func(file, text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(token, before)
	write(level, "info")
	d := startProcess(t, "HOLDFAST_AUTH_TOKEN_FILE="+token, "HOLDFAST_LOG_LEVEL_FILE="+level)
	existing := harness.Dial(t, d.nativeAddr, before)

	write(token, after)
	write(level, "debug")
	d.process.Signal(syscall.SIGHUP)
	if line := d.awaitLog(t, "reloaded"); line["auth_token_changed"] != true || line["log_level"] != "debug" {
		t.Errorf("reloaded: %v", line)
	}
	harness.Dial(t, d.nativeAddr, after)
	if r := harness.DialRaw(t, d.nativeAddr).Do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(before)}); r.Code != wire.CodeUnauthenticated {
		t.Errorf("the old token got the response %+v", r)
	}
	existing.MustAcquire("job", time.Minute)
	httpRequest(t, "GET", "http://"+d.httpAddr+"/livez")
	if line := d.awaitLog(t, "request"); line["level"] != "DEBUG" {
		t.Errorf("logged %v, want the request at debug", line)
	}

	// A reload with an invalid setting changes nothing.
	write(token, "short")
	write(level, "info")
	d.process.Signal(syscall.SIGHUP)
	line := d.awaitLog(t, "reload failed: keeping the previous configuration")
	if problems, _ := line["problems"].([]any); len(problems) != 1 || !strings.Contains(problems[0].(string), "HOLDFAST_AUTH_TOKEN: in "+token+": its value has 5 characters") {
		t.Errorf("problems %v", line["problems"])
	}
	harness.Dial(t, d.nativeAddr, after)
	if strings.Contains(d.log.Text(), before) || strings.Contains(d.log.Text(), after) {
		t.Errorf("a token shows in the log:\n%s", d.log.Text())
	}
}

// The stored high-water mark stays above every granted token, from the first grant on.
func TestMarkIsAheadOfTokens(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := startProcess(t, "HOLDFAST_DATA_DIR="+dir)
	c := harness.Dial(t, d.nativeAddr, "")
	for i, end := 0, time.Now().Add(1500*time.Millisecond); time.Now().Before(end); i++ {
		key := string(rune('a' + i%26))
		token := c.MustAcquire(key, time.Minute)
		if mark := readStoredMark(t, dir); token >= mark {
			t.Fatalf("grant %d: token %d is not below the mark %d", i, token, mark)
		}
		c.Do(wire.Request{Op: wire.OpRelease, Key: []byte(key), Token: token})
	}
}

// readStoredMark parses the token high-water mark from its file, independently of package
// tokenmark.
func readStoredMark(t *testing.T, dir string) (mark uint64) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "token-mark"))
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "\nmark ")
	for _, digit := range after[:strings.Index(after, "\n")] {
		mark = 10*mark + uint64(digit-'0')
	}
	return mark
}

// A low descriptor limit is a warning only if HOLDFAST_MAX_CONNECTIONS was set explicitly, so that
// the defaults cause none.
func TestLowDescriptorLimitWarnsOnlyIfConfigured(t *testing.T) {
	t.Parallel()
	for level, vars := range map[string][]string{"INFO": nil, "WARN": {"HOLDFAST_MAX_CONNECTIONS=50000"}} {
		s := launchCommand(t, exec.Command("sh", "-c", "ulimit -n 500; exec "+harness.Holdfastd.Path()), vars...)
		line := s.awaitLog(t, "the limit on file descriptors allows fewer connections than HOLDFAST_MAX_CONNECTIONS: raise ulimit -n")
		if line["level"] != level {
			t.Errorf("with %v: %v", vars, line)
		}
	}
}
