// Package pgtest runs a real PostgreSQL server for tests.
package pgtest

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience is how long the server may take to start: a second is usual.
const patience = time.Minute

// Start starts an empty server that ends with the test, and returns how to
// connect to it, in the form that libpq and its likes take. It listens on a
// socket in its own directory, so any number of them can run. Where there is no
// PostgreSQL the test is skipped.
func Start(t testing.TB) (dsn string) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short starts no database")
	}
	bin := programs(t)
	dir, err := os.MkdirTemp("", "holdfast-pg-") // t.TempDir is closed to other users
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	as := owner(t, dir)
	data := filepath.Join(dir, "data")
	initdb := exec.Command(filepath.Join(bin, "initdb"), "--no-sync", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", data)
	initdb.Dir, initdb.SysProcAttr = dir, as
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	serve(t, dir, as, filepath.Join(bin, "postgres"), "-D", data, "-F", "-c", "listen_addresses=", "-c", "unix_socket_directories="+dir)
	return "host=" + dir + " user=postgres dbname=postgres sslmode=disable"
}

// programs finds the server's programs. Debian keeps them out of the PATH, by version.
func programs(t testing.TB) string {
	t.Helper()
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path)
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		t.Skip("no PostgreSQL: tools/setup.sh installs it")
	}
	return filepath.Dir(found[len(found)-1])
}

// owner makes dir that of the user who runs the server: PostgreSQL refuses to run as root.
func owner(t testing.TB, dir string) *syscall.SysProcAttr {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

// watch ends the server when its standard input is closed: so it ends with the
// test's process, however that ends. The log is the server's alone, and ends with it.
const watch = `"$@" & exec 2>/dev/null; read -r _; kill -INT $!; wait`

func serve(t testing.TB, dir string, as *syscall.SysProcAttr, command ...string) {
	t.Helper()
	cmd := exec.Command("/bin/sh", append([]string{"-c", watch, "sh"}, command...)...)
	cmd.Dir, cmd.SysProcAttr = dir, as
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ready, ended := make(chan struct{}), make(chan string, 1)
	go func() { ended <- read(stderr, ready) }()
	t.Cleanup(func() {
		stdin.Close()
		<-ended
		cmd.Wait()
	})
	select {
	case <-ready:
	case said := <-ended:
		ended <- said
		t.Fatalf("PostgreSQL ended at once:\n%s", said)
	case <-time.After(patience):
		t.Fatal("PostgreSQL does not start")
	}
}

// read returns all that the server logs, and closes ready once it serves.
func read(log io.Reader, ready chan struct{}) string {
	var said strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan(); {
		said.WriteString(lines.Text() + "\n")
		if ready != nil && strings.HasSuffix(lines.Text(), "ready to accept connections") {
			close(ready)
			ready = nil
		}
	}
	return said.String()
}
