package examples

import (
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// A cancelled script finishes the restarts that have begun, and begins no other.
func TestDeployCancelled(t *testing.T) {
	t.Parallel()
	native, http := startNode(t)
	dir := t.TempDir()
	// A terminal that closes sends SIGHUP to ssh too.
	// The file "up" has the script's process ID, so a restart can tell whether the script has waited for it.
	path := installScript(t, "ssh", `kill -HUP $$; echo down; while [ -d "$DIR" ] && [ ! -s "$DIR/up" ]; do sleep 0.05; done
kill -0 "$(cat "$DIR/up")" && echo host is up`)
	p := startProcess(t, []string{path, "HOLDFAST_ADDRS=" + native, "DIR=" + dir}, "deploy/deploy.sh", "a", "b", "c")
	queued := func() bool {
		return len(callAPI(t, "GET", "http://"+http+"/v1/lock", url.Values{"key": {"restarts"}}).Waiters) > 0
	}
	p.awaitLine("^down")
	p.awaitLine("^down")
	harness.Poll(t, "the third restart to queue", queued)
	p.Signal(syscall.SIGTERM)
	harness.Poll(t, "it to leave the queue", func() bool { return !queued() })
	if err := os.WriteFile(filepath.Join(dir, "up"), []byte(strconv.Itoa(p.Cmd.Process.Pid)), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, output := p.waitForExit(); code != 1 || strings.Count(output, "host is up") != 2 {
		t.Errorf("exited with %d and printed %q", code, output)
	}
}
