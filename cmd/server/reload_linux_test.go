package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/daemon/certs/certstest"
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

	write("TOKENS_FILE", "")
	expect("", "0", env...)
	if code, _ := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=k", "X-Holdfast-Auth: "+limited); code != 401 {
		t.Errorf("a revoked token gets %d right after the reload", code)
	}
}

// wantReloadGauges checks which of the two conditions of a reload the node has.
func wantReloadGauges(t *testing.T, metrics string, failed, restartNeeded int) {
	t.Helper()
	for _, want := range []string{fmt.Sprint("holdfast_reload_failed ", failed), fmt.Sprint("holdfast_restart_needed ", restartNeeded)} {
		if !strings.Contains(metrics, "\n"+want+"\n") {
			t.Errorf("the metrics lack %q", want)
		}
	}
}

// The node cannot read a changed environment, so only a restart repairs it, even if the old file is gone.
func TestChangedEnvironmentNeedsARestart(t *testing.T) {
	t.Parallel()
	const token = "the-single-token"
	for _, variable := range []string{"HOLDFAST_AUTH_TOKEN_FILE", "HOLDFAST_TLS_KEY"} {
		ca := certstest.New(t, "ca")
		tokenFile := filepath.Join(t.TempDir(), "token")
		os.WriteFile(tokenFile, []byte(token), 0o600)
		env := append(tlsEnv(ca.Issue(t, certstest.Valid, "127.0.0.1")), "HOLDFAST_AUTH_TOKEN_FILE="+tokenFile)
		d := startProcess(t, env...)
		pid := d.process.Cmd.Process.Pid
		awaitReloadSocket(t, pid)
		expect := func(reason string, failed, restartNeeded int, changed ...string) {
			t.Helper()
			if out, ok := runReload(pid, slices.Concat(env, changed)...); ok != (reason == "") || !strings.Contains(out, reason) {
				t.Errorf("%s: succeeded: %t, with %q; want the reason %q", variable, ok, out, reason)
			}
			metrics, _ := getPage(t, d, "/metrics", clientTLSConfig(t, ca), token)
			wantReloadGauges(t, metrics, failed, restartNeeded)
		}
		i := slices.IndexFunc(env, func(v string) bool { return strings.HasPrefix(v, variable+"=") })
		file := strings.TrimPrefix(env[i], variable+"=")

		expect("needs a restart", 0, 1, env[i]+".moved")
		os.Rename(file, file+".moved")
		expect("no such file", 1, 0)
		expect("needs a restart", 0, 1, env[i]+".moved")
		os.Rename(file+".moved", file)
		expect("", 0, 0)
	}
}

func TestReloadCannotTurnAuthenticationOn(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "env")
	os.WriteFile(file, nil, 0o600)
	d := launchCommand(t, exec.Command(harness.Holdfastd.Path(), "--config", file))
	_, addr := harness.AwaitListening(t, d.log)
	awaitReloadSocket(t, d.process.Cmd.Process.Pid)
	for _, tt := range []struct {
		text, reason          string
		failed, restartNeeded int
	}{
		{"HOLDFAST_AUTH_TOKEN=the-single-token\n", "needs a restart", 0, 1},
		{"HOLDFAST_AUTH_TOKEN=short\n", "HOLDFAST_AUTH_TOKEN", 1, 0},
		{"", "", 0, 0},
	} {
		os.WriteFile(file, []byte(tt.text), 0o600)
		if out, ok := runReload(d.process.Cmd.Process.Pid); ok != (tt.reason == "") || !strings.Contains(out, tt.reason) {
			t.Errorf("%q: succeeded: %t, with %q", tt.text, ok, out)
		}
		cmd := exec.Command(harness.Holdfastd.Path(), "reload")
		cmd.Env = []string{fmt.Sprint("MAINPID=", d.process.Cmd.Process.Pid)}
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != tt.failed*exitFailed+tt.restartNeeded*exitRestartNeeded {
			t.Errorf("%q: %v", tt.text, err)
		}
		_, metrics := httpRequest(t, "GET", "http://"+addr+"/metrics")
		wantReloadGauges(t, metrics, tt.failed, tt.restartNeeded)
	}
}

func TestAnotherUserCannotReload(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t, "running the command as another user")
	d := startProcess(t)
	awaitReloadSocket(t, d.process.Cmd.Process.Pid)
	program, err := os.Open(harness.Holdfastd.Path()) // its directory is closed to that user
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	cmd := exec.Command("/proc/self/fd/3", "reload")
	cmd.ExtraFiles = []*os.File{program}
	cmd.Env = []string{fmt.Sprint("MAINPID=", d.process.Cmd.Process.Pid)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "no result from the node") {
		t.Errorf("got %q, %v", out, err)
	}
	if strings.Contains(d.log.Text(), "reloaded") {
		t.Error("the node has reloaded")
	}
}

func awaitReloadSocket(t *testing.T, pid int) {
	harness.Poll(t, "the socket for reloads", func() bool {
		nc, err := dialReloadSocket(pid)
		if err == nil {
			nc.Close()
		}
		return err == nil
	})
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
