// Package pgtest runs a real PostgreSQL server for tests.
package pgtest

import (
	"bufio"
	"crypto/rand"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// startTimeout limits how long the server may take to start. It usually takes a second.
const startTimeout = time.Minute

// Start runs an empty server until the test ends, and returns a libpq connection string. The server
// listens on a Unix socket in its own directory, so any number can run in parallel. The test is
// skipped if PostgreSQL is not installed.
func Start(t testing.TB) (dsn string) {
	t.Helper()
	return "host=" + start(t, rand.Text(), "listen_addresses=") + " user=postgres dbname=postgres sslmode=disable"
}

// StartForJDBC is like Start, but returns a JDBC URL. That driver needs TCP, so the server also
// listens on loopback, where it asks for a password.
func StartForJDBC(t testing.TB) (url string) {
	t.Helper()
	addr := harness.ReserveAddr(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	password := rand.Text()
	start(t, password, "listen_addresses="+host, "port="+port)
	return "jdbc:postgresql://" + addr + "/postgres?user=postgres&password=" + password
}

// start returns the directory of the server's Unix socket.
func start(t testing.TB, password string, settings ...string) string {
	t.Helper()
	harness.Slow(t)
	bin := findBinDir(t)
	dir, err := os.MkdirTemp("", "holdfast-pg-") // other users cannot access t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	attrs := unprivilegedUser(t, dir)
	data := filepath.Join(dir, "data")
	passwordFile := filepath.Join(dir, "password")
	if err := os.WriteFile(passwordFile, []byte(password), 0o644); err != nil {
		t.Fatal(err)
	}
	initdb := exec.Command(filepath.Join(bin, "initdb"), "--no-sync", "--username=postgres", "--pwfile="+passwordFile,
		"--auth-local=trust", "--auth-host=password", "--encoding=UTF8", "--locale=C", data)
	initdb.Dir, initdb.SysProcAttr = dir, attrs
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	command := []string{filepath.Join(bin, "postgres"), "-D", data, "-F", "-c", "unix_socket_directories=" + dir}
	for _, setting := range settings {
		command = append(command, "-c", setting)
	}
	runServer(t, dir, attrs, command...)
	return dir
}

// findBinDir returns the directory of PostgreSQL's programs. Debian keeps them outside PATH, in a
// directory per version.
func findBinDir(t testing.TB) string {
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

// unprivilegedUser makes the user postgres the owner of dir and returns the attributes to run as
// that user, because PostgreSQL refuses to run as root. It returns nil unless the test runs as
// root.
func unprivilegedUser(t testing.TB, dir string) *syscall.SysProcAttr {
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

// superviseScript runs the server and stops it when stdin closes, so that it ends with the test
// process however that exits. The shell closes its own stderr, so the log reaches EOF when the
// server exits.
const superviseScript = `"$@" & exec 2>/dev/null; read -r _; kill -INT $!; wait`

func runServer(t testing.TB, dir string, attrs *syscall.SysProcAttr, command ...string) {
	t.Helper()
	cmd := exec.Command("/bin/sh", append([]string{"-c", superviseScript, "sh"}, command...)...)
	cmd.Dir, cmd.SysProcAttr = dir, attrs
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
	go func() { ended <- readLog(stderr, ready) }()
	t.Cleanup(func() {
		stdin.Close()
		<-ended
		cmd.Wait()
	})
	select {
	case <-ready:
	case output := <-ended:
		ended <- output
		t.Fatalf("PostgreSQL ended at once:\n%s", output)
	case <-time.After(startTimeout):
		t.Fatal("PostgreSQL does not start")
	}
}

// readLog returns the server's whole log, and closes ready when it accepts connections.
func readLog(log io.Reader, ready chan struct{}) string {
	var output strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		if ready != nil && strings.HasSuffix(lines.Text(), "ready to accept connections") {
			close(ready)
			ready = nil
		}
	}
	return output.String()
}
