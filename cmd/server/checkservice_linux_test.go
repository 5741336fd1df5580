package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// checkInstalled runs check-service on the project's unit, with its settings file and a drop-in in a new directory, for
// which they write DIR. The service has this test's user, and a state directory that does not exist.
func checkInstalled(t *testing.T, settings, dropIn string) (code int, output string) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/systemd/holdfastd.service")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	listen := fmt.Sprintf("HOLDFAST_NATIVE_ADDR=%s\nHOLDFAST_HTTP_ADDR=%s\n", harness.ReserveAddr(t), harness.ReserveAddr(t))
	adapt := strings.NewReplacer("/usr/local/bin/holdfastd", harness.Holdfastd.Path(), "User=holdfast", fmt.Sprint("User=", os.Getuid()),
		"/var/lib/holdfast", "/var/lib/holdfast-not-created", "StateDirectory=holdfast", "StateDirectory=holdfast-not-created",
		"/etc/holdfast", dir, "DIR/", dir+"/")
	for name, content := range map[string]string{
		"lib/holdfastd.service":           string(text),
		"lib/holdfastd.service.d/a.conf":  "[Service]\nEnvironment=HOLDFAST_MAX_LEASE=replaced\n",
		"etc/holdfastd.service.d/a.conf":  "[Service]\n" + dropIn + "\n",
		"etc/holdfastd.service.d/a.conf~": "[Service]\nEnvironment=HOLDFAST_MAX_LEASE=ignored\n",
		"env":                             listen + settings + "\n",
		"more.env":                        "HOLDFAST_MAX_LEASE=1h\nexport A=b\n",
		"token":                           "only-for-this-test\n",
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(adapt.Replace(content)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(harness.Holdfastd.Path(), "check-service")
	cmd.Env = []string{"SYSTEMD_UNIT_PATH=" + dir + "/etc:" + dir + "/lib", "HOLDFAST_SUSPICION=only-in-the-shell"}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// deploy/check compares the command with the real systemd.
func TestCheckService(t *testing.T) {
	t.Parallel()
	const (
		raft = "HOLDFAST_CLUSTER_MODE=raft\nHOLDFAST_NODE=n1\nHOLDFAST_CLUSTER_SECRET=only-for-this-test\n" +
			"HOLDFAST_PEERS=n1=127.0.0.1:7621,n2=127.0.0.2:7621,n3=127.0.0.3:7621\n"
		exposed = "PrivateTmp=no\nProtectHome=no\n" // the test's directory
		start   = "ExecStart=\nExecStart=/usr/local/bin/holdfastd "
	)
	running := harness.StartServer(t, harness.Holdfastd)
	for name, c := range map[string]struct {
		settings, dropIn string
		code             int
		want             string // empty for just "valid"
	}{
		"no settings":            {"", "", exitOK, ""},
		"the unit's directory":   {"HOLDFAST_JOURNAL=always", "", exitOK, ""},
		"an emptied directory":   {"HOLDFAST_DATA_DIR=", "", exitOK, ""},
		"raft":                   {raft, "", exitOK, ""},
		"raft, emptied journal":  {raft + "HOLDFAST_JOURNAL=", "", exitOK, ""},
		"raft with a journal":    {raft + "HOLDFAST_JOURNAL=always", "", exitUsage, "applies to priority mode only"},
		"raft with a flag":       {raft, start + "--journal interval", exitUsage, "applies to priority mode only"},
		"a dropped line":         {"export HOLDFAST_UI=off", "", exitUsage, "systemd would ignore this line"},
		"without check-env":      {"export HOLDFAST_UI=off", "ExecStartPre=", exitOK, "systemd would ignore this line"},
		"a comment in a value":   {"HOLDFAST_MAX_LEASE=1h # long", "", exitUsage, `"1h # long"`},
		"a variable in a path":   {"HOLDFAST_AUTH_TOKEN_FILE=$HOME/token", "", exitUsage, "are not expanded"},
		"a runtime variable":     {"GOMEMLIMIT=much", "", exitUsage, "GOMEMLIMIT=much"},
		"reset defaults":         {"HOLDFAST_JOURNAL=always", "Environment=", exitUsage, "HOLDFAST_DATA_DIR: has no default"},
		"an unset variable":      {"HOLDFAST_MAX_LEASE=soon", "UnsetEnvironment=HOLDFAST_MAX_LEASE", exitOK, ""},
		"a continued line":       {"", "Environment=A=b \\\n# c\n 'HOLDFAST_MAX_LEASE=very soon'", exitUsage, `"very soon"`},
		"another section":        {"", "[Unit]\nEnvironment=HOLDFAST_MAX_LEASE=soon", exitOK, ""},
		"a second file":          {"HOLDFAST_MAX_LEASE=soon", "EnvironmentFile=DIR/*.env", exitOK, "more.env: line 2"},
		"a missing file":         {"", "EnvironmentFile=DIR/missing", exitUsage, "missing does not exist"},
		"flags from variables":   {"FLAGS=--ui off --max-lease\nV=soon", start + "$FLAGS ${V}", exitUsage, `"soon"`},
		"an unknown flag":        {"", start + "--fast", exitUsage, "unknown flag"},
		"two commands":           {"", "ExecStart=/usr/local/bin/holdfastd", exitUsage, "is set twice"},
		"a wrapper":              {"", "ExecStart=\nExecStart=/bin/sh -c holdfastd", exitFailed, "does not run holdfastd directly"},
		"an unknown user":        {"", "User=no-such-user", exitFailed, "no-such-user"},
		"a directive unfollowed": {"", "BindPaths=/srv", exitOK, "BindPaths=: this check does not follow it"},
		"outside the sandbox":    {"HOLDFAST_DATA_DIR=/var/lib/holdfast2", "", exitUsage, "add ReadWritePaths=/var/lib/"},
		"in a home directory":    {"HOLDFAST_DATA_DIR=/home/data", "ReadWritePaths=/home", exitUsage, "and ProtectHome=read-only"},
		"an allowed directory":   {"HOLDFAST_DATA_DIR=DIR/data", exposed + "ReadWritePaths=DIR/", exitOK, ""},
		"an allowed file":        {"HOLDFAST_DATA_DIR=DIR/token", exposed + "ReadWritePaths=DIR/", exitUsage, "not a directory"},
		"allowed but missing":    {"", "ReadWritePaths=/missing", exitUsage, "/missing does not exist"},
		"another state":          {"HOLDFAST_DATA_DIR=/var/lib/not-created/a", "StateDirectory=not-created", exitOK, ""},
		"a missing parent":       {"HOLDFAST_DATA_DIR=/var/lib/holdfast/a/b", "", exitUsage, "will not exist"},
		"a temporary directory":  {"HOLDFAST_DATA_DIR=/var/tmp/data", "", exitUsage, "would lose all locks"},
		"a directory in memory":  {"HOLDFAST_DATA_DIR=/run/not-created", "RuntimeDirectory=not-created", exitUsage, "would lose all locks"},
		"a relative directory":   {"HOLDFAST_DATA_DIR=data", "", exitUsage, "add ReadWritePaths=/data"},
		"another machine's port": {"HOLDFAST_HTTP_ADDR=192.0.2.1:7621", "", exitUsage, "HOLDFAST_HTTP_ADDR: listen tcp 192.0.2.1:7621"},
		"a port in use":          {"HOLDFAST_HTTP_ADDR=" + running.HTTPAddr, "", exitOK, ""},
		"a hidden file":          {"HOLDFAST_TLS_CA=/root/ca.crt", "", exitUsage, "ProtectHome= hides /root/ca.crt"},
		"a visible file":         {"HOLDFAST_AUTH_TOKEN_FILE=DIR/token", exposed, exitOK, ""},
	} {
		code, output := checkInstalled(t, c.settings, c.dropIn)
		if code != c.code || !strings.Contains(output, c.want) || (c.want == "" && output != "valid\n") {
			t.Errorf("%s: exit code %d, output:\n%s", name, code, output)
		}
	}
}
