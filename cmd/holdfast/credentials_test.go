//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const jobToken = "a-token-for-the-job"

// runInTokenDir runs holdfast in a directory whose file "token" has jobToken.
func (s *testServer) runInTokenDir(env string, args ...string) cliResult {
	s.t.Helper()
	cmd := exec.Command(holdfast.Path(), args...)
	cmd.Dir, cmd.Env = s.t.TempDir(), append(s.env(), strings.Fields(env)...)
	if err := os.WriteFile(filepath.Join(cmd.Dir, "token"), []byte(jobToken), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return startProcess(s.t, cmd).wait()
}

func TestNestedCommandsWithAuthentication(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_AUTH_TOKEN="+jobToken)
	const script = `cd / && "$0" extend "$HOLDFAST_KEY" "$HOLDFAST_FENCING_TOKEN" && "$0" run b --pass-credentials -- "$0" ls`
	for _, c := range []struct{ env, flags, source string }{
		{"HOLDFAST_AUTH_TOKEN=" + jobToken, "", "HOLDFAST_AUTH_TOKEN"},
		{"HOLDFAST_AUTH_TOKEN_FILE=token", "", "HOLDFAST_AUTH_TOKEN_FILE"},
		{"HOLDFAST_AUTH_TOKEN=wrong", "--auth-token-file token", "--auth-token-file"},
	} {
		run := func(flag string) cliResult {
			return s.runInTokenDir(c.env, append(strings.Fields("run a "+c.flags+flag), append(shellArgs(script), holdfast.Path())...)...)
		}
		if o := run(" --pass-credentials"); o.code != 0 {
			t.Errorf("%s with --pass-credentials: %+v", c.source, o)
		}
		if o := run(""); o.code != exitFailure || !strings.Contains(o.stderr, "("+c.source+")") || !strings.Contains(o.stderr, "--pass-credentials") {
			t.Errorf("%s: %+v", c.source, o)
		}
	}
}

func TestEveryInnerCommandNamesPassCredentials(t *testing.T) {
	t.Parallel()
	s := startServer(t, "HOLDFAST_AUTH_TOKEN="+jobToken)
	for _, command := range []string{
		"run b -- true", "acquire b --lease=30s", "release b 1", "ping", "status", "ls", "show b", "show b --follow", "watch", "member list", "canary",
		"ls --addr " + s.nativeAddr, "acquire b --lease=30s --http " + s.httpAddr, "acquire b --lease=30s --addr http://" + s.httpAddr,
		"bench --addr " + s.nativeAddr, "redis-proxy --listen 127.0.0.1:0",
	} {
		o := s.runInTokenDir("HOLDFAST_AUTH_TOKEN_FILE=token", append([]string{"run", "a", "--", holdfast.Path()}, strings.Fields(command)...)...)
		if o.code == 0 || !strings.Contains(o.stderr, "--pass-credentials") || strings.Contains(o.stderr, adviceAuth) {
			t.Errorf("%s: %+v", command, o)
		}
	}
}
