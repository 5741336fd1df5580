//go:build unix

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/wire"
)

func TestJobEnvironmentCredentials(t *testing.T) {
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	const all = "HOLDFAST_AUTH_TOKEN=t HOLDFAST_HEADERS=h HOLDFAST_PROXY=http://u:p@proxy"
	const serverSecrets = " HOLDFAST_CLUSTER_SECRET=s HOLDFAST_CLUSTER_SECRET_FILE=/s HOLDFAST_TOKENS_FILE=/s"
	flags := ConnFlags{authTokenFile: "../t", headersFile: "/h", proxy: "http://other"}
	for name, c := range map[string]struct {
		env   string
		flags ConnFlags
		pass  bool
		want  string
	}{
		"removed":           {env: all, want: envRunRemoved + "=HOLDFAST_AUTH_TOKEN,HOLDFAST_HEADERS,HOLDFAST_PROXY"},
		"removed earlier":   {env: "HOLDFAST_HEADERS_FILE=/h " + envRunRemoved + "=HOLDFAST_PROXY", want: envRunRemoved + "=HOLDFAST_PROXY,HOLDFAST_HEADERS_FILE"},
		"byte order mark":   {env: "\ufeffHOLDFAST_AUTH_TOKEN=t", want: envRunRemoved + "=HOLDFAST_AUTH_TOKEN"},
		"no secret":         {env: "HOLDFAST_PROXY=http://proxy HOLDFAST_AUTH_TOKEN=", want: "HOLDFAST_PROXY=http://proxy"},
		"overridden secret": {env: "HOLDFAST_PROXY=http://u:p@proxy", flags: ConnFlags{proxy: "http://other"}, want: envRunRemoved + "=HOLDFAST_PROXY"},
		"passed":            {env: all, pass: true, want: all},
		"passed file":       {env: "HOLDFAST_HEADERS_FILE=h HOLDFAST_HEADERS=", pass: true, want: "HOLDFAST_HEADERS_FILE=" + wd + "/h"},
		"passed flags":      {env: all, flags: flags, pass: true, want: "HOLDFAST_AUTH_TOKEN_FILE=" + wd + "/../t HOLDFAST_HEADERS_FILE=/h HOLDFAST_PROXY=http://other"},
	} {
		a := NewApp("test", strings.Fields(c.env+serverSecrets), nil, nil)
		a.Conn = c.flags
		if got, err := a.JobEnviron(c.pass); err != nil || !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestPassCredentialsRefusesAPipe(t *testing.T) {
	a := NewApp("test", nil, nil, nil)
	a.Conn.authTokenFile = filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(a.Conn.authTokenFile, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := a.JobEnviron(true); err == nil || !strings.HasSuffix(err.Error(), envAuthToken) {
		t.Errorf("error %v", err)
	}
}

func TestRemovedCredentialsAreBlamedOnlyIfTheyMatter(t *testing.T) {
	unauthenticated := AdviseOnClientError(&client.ServerError{Code: wire.CodeUnauthenticated})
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
		NewApp("test", []string{envRunRemoved + "=" + c.removed, c.env}, nil, &stderr).ReportError(c.err)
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
