package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/test/harness"
)

// runReload runs the unit's ExecReload= for a process, and returns its output and whether it succeeded.
func runReload(pid int, env ...string) (string, bool) {
	cmd := exec.Command(harness.Holdfastd.Path(), "reload")
	cmd.Env = append([]string{fmt.Sprint("MAINPID=", pid)}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

func TestReloadCommand(t *testing.T) {
	t.Parallel()
	const single, limited = "the-single-token", "the-limited-token"
	line := fmt.Sprintf(`{"name":"ann","scopes":["lock"],"sha256":"%x"}`+"\n", auth.HashOf([]byte(limited)))
	good := map[string]string{"TOKENS_FILE": line, "AUTH_TOKEN_FILE": single, "CLUSTER_SECRET_FILE": "the-cluster-secret", "LOG_LEVEL_FILE": "info"}
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var env []string
	for name, text := range good {
		write(name, text)
		env = append(env, "HOLDFAST_"+name+"="+filepath.Join(dir, name))
	}
	addr := harness.ReserveAddr(t)
	d := startProcess(t, append(env, "HOLDFAST_NATIVE_ADDR="+harness.ReserveAddr(t), "HOLDFAST_HTTP_ADDR="+addr, "HOLDFAST_PEERS=n1="+addr)...)
	expect := func(reason, metric string, env ...string) {
		t.Helper()
		if out, ok := runReload(d.process.Cmd.Process.Pid, env...); ok != (reason == "") || !strings.Contains(out, reason) {
			t.Errorf("succeeded: %t, with %q; want the reason %q", ok, out, reason)
		}
		if _, body := httpRequest(t, "GET", "http://"+d.httpAddr+"/metrics", "X-Holdfast-Auth: "+single); !strings.Contains(body, "\nholdfast_reload_failed "+metric+"\n") {
			t.Errorf("after %q, holdfast_reload_failed is not %s", reason, metric)
		}
	}
	for _, tt := range []struct{ file, text, reason string }{
		{"TOKENS_FILE", "{", "HOLDFAST_TOKENS_FILE"},
		{"AUTH_TOKEN_FILE", "short", "HOLDFAST_AUTH_TOKEN"},
		{"AUTH_TOKEN_FILE", limited, "HOLDFAST_AUTH_TOKEN is refused"},
		{"CLUSTER_SECRET_FILE", "short", "HOLDFAST_CLUSTER_SECRET"},
		{"CLUSTER_SECRET_FILE", dir, "is the path of a file"}, // which only a start refuses
		{"LOG_LEVEL_FILE", "loud", "HOLDFAST_LOG_LEVEL"},
	} {
		write(tt.file, tt.text)
		expect(tt.reason, "1", env...)
		write(tt.file, good[tt.file])
		expect("", "0", env...)
	}
	expect("needs a restart", "0", append(env, "HOLDFAST_TOKENS_FILE=another")...)

	write("TOKENS_FILE", "")
	expect("", "0", env...)
	if code, _ := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?key=k", "X-Holdfast-Auth: "+limited); code != 401 {
		t.Errorf("a revoked token gets %d right after the reload", code)
	}
}

func TestReloadCannotTurnAuthenticationOn(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "env")
	os.WriteFile(file, nil, 0o600)
	d := launchCommand(t, exec.Command(harness.Holdfastd.Path(), "--config", file))
	harness.Poll(t, "a reload", func() bool {
		return strings.Contains(d.log.Text(), "started") && hasReloadSocket(d.process.Cmd.Process.Pid)
	})
	os.WriteFile(file, []byte("HOLDFAST_AUTH_TOKEN=the-single-token\n"), 0o600)
	if out, ok := runReload(d.process.Cmd.Process.Pid); ok || !strings.Contains(out, "authentication on or off needs a restart") {
		t.Errorf("succeeded: %t, with %q", ok, out)
	}
}

func hasReloadSocket(pid int) bool {
	nc, err := dialReloadSocket(pid)
	if err == nil {
		nc.Close()
	}
	return err == nil
}

// A node of an earlier release still gets its signal. Another process cannot report in its place.
func TestReloadWithoutAResultFails(t *testing.T) {
	t.Parallel()
	for _, impostor := range []bool{false, true} {
		p := harness.Start(t, exec.Command("sleep", "600"))
		if impostor {
			ln, err := net.Listen("unix", reloadSocket(p.Cmd.Process.Pid))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { ln.Close() })
		}
		if out, ok := runReload(p.Cmd.Process.Pid); ok || !strings.Contains(out, "sent SIGHUP") {
			t.Errorf("succeeded: %t, with %q", ok, out)
		}
		p.Wait()
	}
}
