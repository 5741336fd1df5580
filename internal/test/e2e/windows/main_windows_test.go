package windows

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/windows"

	"holdfast/internal/test/harness"
)

// self is the test binary, which is also the job that the tests run.
var self, _ = os.Executable()

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == "job" {
		actAsJob(os.Args[2], os.Args[3:])
		return
	}
	os.Exit(harness.WithPrograms(m, harness.Holdfastd, harness.Holdfast).Run())
}

func actAsJob(action string, args []string) {
	switch action {
	case "print":
		fmt.Printf("%q\n", args)
	case "env":
		fmt.Println(strings.Join(os.Environ(), "\n"))
	case "sleep":
		time.Sleep(2 * time.Minute)
	case "spawn": // starts a daemon, and then obeys a word on its input
		daemon := exec.Command(self, "job", "sleep")
		daemon.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS}
		if err := daemon.Start(); err != nil {
			panic(err)
		}
		fmt.Println("daemon", daemon.Process.Pid)
		var word string
		fmt.Scan(&word)
		switch word {
		case "exit":
			os.Exit(9)
		case "interrupt":
			interrupted := make(chan os.Signal, 1)
			signal.Notify(interrupted, os.Interrupt)
			windows.GenerateConsoleCtrlEvent(windows.CTRL_C_EVENT, 0)
			<-interrupted
			os.Exit(int(windows.STATUS_CONTROL_C_EXIT)) // as Windows does by default, but not Wine
		}
		actAsJob("sleep", nil)
	}
}

// cli returns a holdfast command for the server.
func cli(s *harness.Server, args ...string) *exec.Cmd {
	cmd := exec.Command(harness.Holdfast.Path(), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOLDFAST_ADDRS=" + s.NativeAddr, "HOLDFAST_HTTP_ADDRS=" + s.HTTPAddr}
	return cmd
}

// expect runs cmd, checks its exit code and a part of its output, and returns the output.
func expect(t *testing.T, cmd *exec.Cmd, code int, text string) string {
	t.Helper()
	return expectExit(t, harness.Start(t, cmd), code, text)
}

func expectExit(t *testing.T, p *harness.Process, code int, text string) string {
	t.Helper()
	if got := p.Wait(); got != code || !strings.Contains(p.Log.Text(), text) {
		t.Errorf("%q: exit code %d, %q; want %d, %q", p.Cmd.Args[1:], got, p.Log.Text(), code, text)
	}
	return p.Log.Text()
}

// tempDir is t.TempDir, but tolerates that os.RemoveAll fails under Wine 8.
func tempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "holdfast-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(tempDir(t), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
