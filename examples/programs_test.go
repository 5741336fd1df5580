package examples

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"

	"go.uber.org/goleak"
)

var programs = []harness.Program{
	harness.Holdfastd, harness.Holdfast,
	{Name: "leader", Package: "holdfast/examples/leader"},
	{Name: "postgres", Package: "holdfast/examples/postgres"},
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(browsertest.StopAfter(harness.WithPrograms(m, programs...)))
}

// process is a child process whose stdin stays open until the test closes it.
type process struct {
	*harness.Process
	t     *testing.T
	stdin io.Closer
}

// startProcess starts one of programs or, failing that, a command from PATH. The programs also come
// first in the child's PATH, unless env sets another.
func startProcess(t *testing.T, env []string, command ...string) *process {
	t.Helper()
	for _, p := range programs {
		if p.Name == command[0] {
			command[0] = p.Path()
		}
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append([]string{"PATH=" + searchPath(), "HOME=" + t.TempDir()}, env...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{harness.Start(t, cmd), t, stdin}
	t.Cleanup(func() { stdin.Close() }) // ends scripts that wait for input
	return p
}

func searchPath() string { return filepath.Dir(harness.Holdfast.Path()) + ":" + os.Getenv("PATH") }

// awaitLine reads output until a line matches pattern, and returns the submatches.
func (p *process) awaitLine(pattern string) []string {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	return re.FindStringSubmatch(p.Log.Next(p.t, strconv.Quote(pattern), func(l harness.Line) bool { return re.MatchString(l.Text) }).Text)
}

// waitForExit waits for the process to exit, and returns its exit code and the output since the
// last awaitLine.
func (p *process) waitForExit() (code int, rest string) {
	p.t.Helper()
	return p.Wait(), p.Log.Unread()
}

// startNode starts a standalone node and returns its two addresses as host:port.
func startNode(t *testing.T, env ...string) (native, http string) {
	t.Helper()
	s := harness.StartServer(t, harness.Holdfastd, env...)
	return s.NativeAddr, s.HTTPAddr
}

// installScript writes a shell script as a stand-in for a command that an example calls, and returns
// the PATH setting that finds it.
func installScript(t *testing.T, name, body string) (path string) {
	t.Helper()
	dir := t.TempDir()
	// A child that another test forks during the write would keep the file open, and exec would fail
	// with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+body), 0o755); err != nil {
		t.Fatal(err)
	}
	return "PATH=" + dir + ":" + searchPath()
}
