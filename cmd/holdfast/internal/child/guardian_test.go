//go:build linux && !maclogic

package child

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// parentArg makes the test binary act as a parent process that a test can kill. The next argument
// is the shell script to run.
const parentArg = "run-as-parent"

// runParent never returns if this process was started with parentArg.
func runParent() {
	if len(os.Args) != 3 || os.Args[1] != parentArg {
		return
	}
	c := &Command{Path: "/bin/sh", Args: []string{"sh", "-c", os.Args[2]}, Env: os.Environ(), DeathSignal: unix.SIGKILL}
	if os.Getenv("DEATH_SIGNAL") == "TERM" {
		c.DeathSignal, c.KillAfter = unix.SIGTERM, time.Hour
	}
	p, err := Start(c, Deadline{})
	if err != nil {
		panic(err)
	}
	fmt.Fprintln(os.Stderr, "started")
	<-p.Gone()
	syscall.Exit(0)
}

// `kill -9 %1` and `timeout -s KILL` kill a run's whole process group.
func TestSIGKILLToProcessGroupKillsDaemon(t *testing.T) {
	parent := exec.Command(os.Args[0], parentArg, `setsid sh -c 'echo $$; exec sleep 1000' & wait`)
	parent.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	parent.Stdout, parent.Stderr = w, w
	err = parent.Start()
	if w.Close(); err != nil {
		t.Fatal(err)
	}
	r.SetReadDeadline(time.Now().Add(testTimeout))
	daemon := 0
	for lines, n := bufio.NewScanner(r), 0; n < 2 && lines.Scan(); n++ { // "started" and the pid, in either order
		if pid, err := strconv.Atoi(lines.Text()); err == nil {
			daemon = pid
		}
	}
	unix.Kill(-parent.Process.Pid, unix.SIGKILL)
	parent.Wait()
	if daemon == 0 {
		t.Fatal("the daemon did not start")
	}
	if _, err := io.ReadAll(r); err != nil { // EOF comes when the last process exits
		t.Errorf("the daemon outlives its run: %v", err)
		unix.Kill(daemon, unix.SIGKILL)
	}
	for err == nil || err == unix.EINTR { // reap orphans: earlier tests made this process a subreaper
		_, err = unix.Wait4(-1, nil, 0, nil)
	}
}
