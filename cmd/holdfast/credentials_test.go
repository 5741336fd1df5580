//go:build unix

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/wire"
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
		"run b -- true", "acquire b", "release b 1", "ping", "status", "ls", "show b", "show b --follow", "watch", "member list", "canary",
		"ls --addr " + s.nativeAddr, "acquire b --http " + s.httpAddr, "acquire b --addr http://" + s.httpAddr,
		"bench --addr " + s.nativeAddr, "redis-proxy --listen 127.0.0.1:0",
	} {
		o := s.runInTokenDir("HOLDFAST_AUTH_TOKEN_FILE=token", append([]string{"run", "a", "--", holdfast.Path()}, strings.Fields(command)...)...)
		if o.code == 0 || !strings.Contains(o.stderr, "--pass-credentials") || strings.Contains(o.stderr, adviceAuth) {
			t.Errorf("%s: %+v", command, o)
		}
	}
}

func TestJobEnvironmentCredentials(t *testing.T) {
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	const all = "HOLDFAST_AUTH_TOKEN=t HOLDFAST_HEADERS=h HOLDFAST_PROXY=http://u:p@proxy"
	const serverSecrets = " HOLDFAST_CLUSTER_SECRET=s HOLDFAST_CLUSTER_SECRET_FILE=/s HOLDFAST_TOKENS_FILE=/s"
	flags := connFlags{authTokenFile: "../t", headersFile: "/h", proxy: "http://other"}
	for name, c := range map[string]struct {
		env   string
		flags connFlags
		pass  bool
		want  string
	}{
		"removed":           {env: all, want: envRunRemoved + "=HOLDFAST_AUTH_TOKEN,HOLDFAST_HEADERS,HOLDFAST_PROXY"},
		"removed earlier":   {env: "HOLDFAST_HEADERS_FILE=/h " + envRunRemoved + "=HOLDFAST_PROXY", want: envRunRemoved + "=HOLDFAST_PROXY,HOLDFAST_HEADERS_FILE"},
		"byte order mark":   {env: "\ufeffHOLDFAST_AUTH_TOKEN=t", want: envRunRemoved + "=HOLDFAST_AUTH_TOKEN"},
		"no secret":         {env: "HOLDFAST_PROXY=http://proxy HOLDFAST_AUTH_TOKEN=", want: "HOLDFAST_PROXY=http://proxy"},
		"overridden secret": {env: "HOLDFAST_PROXY=http://u:p@proxy", flags: connFlags{proxy: "http://other"}, want: envRunRemoved + "=HOLDFAST_PROXY"},
		"passed":            {env: all, pass: true, want: all},
		"passed file":       {env: "HOLDFAST_HEADERS_FILE=h HOLDFAST_HEADERS=", pass: true, want: "HOLDFAST_HEADERS_FILE=" + wd + "/h"},
		"passed flags":      {env: all, flags: flags, pass: true, want: "HOLDFAST_AUTH_TOKEN_FILE=" + wd + "/../t HOLDFAST_HEADERS_FILE=/h HOLDFAST_PROXY=http://other"},
	} {
		a := newApp(strings.Fields(c.env+serverSecrets), nil, nil)
		a.conn = c.flags
		if got, err := a.jobEnviron(c.pass); err != nil || !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestPassCredentialsRefusesAPipe(t *testing.T) {
	a := newApp(nil, nil, nil)
	a.conn.authTokenFile = filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(a.conn.authTokenFile, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := a.jobEnviron(true); err == nil || !strings.HasSuffix(err.Error(), envAuthToken) {
		t.Errorf("error %v", err)
	}
}

func TestRemovedCredentialsAreBlamedOnlyIfTheyMatter(t *testing.T) {
	unauthenticated := adviseOnClientError(&client.ServerError{Code: wire.CodeUnauthenticated})
	refused := fmt.Errorf("403: %w\nSet HOLDFAST_HEADERS_FILE.", fs.ErrPermission)
	for name, c := range map[string]struct {
		removed, env string
		err          error
		blamed       bool
	}{
		"no token":          {"HOLDFAST_AUTH_TOKEN", "", unauthenticated, true},
		"the job's token":   {"HOLDFAST_AUTH_TOKEN", "HOLDFAST_AUTH_TOKEN_FILE=/t", unauthenticated, false},
		"only headers":      {"HOLDFAST_HEADERS", "", unauthenticated, false},
		"ingress":           {"--headers-file", "", refused, true},
		"nothing removed":   {"", "", refused, false},
		"no route":          {"HOLDFAST_PROXY", "", fmt.Errorf("dial: %w", syscall.ENETUNREACH), true},
		"no active node":    {"HOLDFAST_PROXY", "", client.ErrNoActive, true},
		"no server":         {"HOLDFAST_AUTH_TOKEN", "", syscall.ECONNREFUSED, false},
		"usage":             {"HOLDFAST_AUTH_TOKEN,HOLDFAST_PROXY", "", errors.New("KEY is missing"), false},
		"unreadable file":   {"HOLDFAST_HEADERS,HOLDFAST_PROXY", "", &fs.PathError{Err: syscall.EACCES}, false},
		"not an executable": {"HOLDFAST_HEADERS", "", &child.StartError{Reason: child.ErrNotExecutable, Cause: fs.ErrPermission}, false},
	} {
		var stderr strings.Builder
		newApp([]string{envRunRemoved + "=" + c.removed, c.env}, nil, &stderr).reportError(c.err)
		want := "holdfast: " + c.err.Error() + "\n"
		if c.blamed {
			first, _, _ := strings.Cut(want, "\n")
			want = first + "\n" + fmt.Sprintf(adviceRemoved, c.removed) + "\n"
		} else if c.env != "" {
			want = strings.Replace(want, adviceAuth, fmt.Sprintf(adviceWrongToken, envAuthTokenFile), 1)
		}
		if stderr.String() != want {
			t.Errorf("%s: %q; want %q", name, &stderr, want)
		}
	}
}
