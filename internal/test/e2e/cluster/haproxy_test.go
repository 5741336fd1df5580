//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/internal/test/harness"
)

// These client programs print a line after the grant, and then extend their lock for each line that
// they read.
const (
	pythonHolderScript = `
import sys
sys.path.insert(0, "../../../../clients/python")
import holdfast
with holdfast.Client(sys.argv[1], patient=True).lock("python") as lock:
    print("held", flush=True)
    for _ in sys.stdin:
        lock.extend()
        print("held", flush=True)`
	javascriptHolderScript = `
import { Client } from "../../../../clients/js/src/index.js";
await new Client(process.argv[1], { patience: true }).withLock("js", async (lock) => {
  console.log("held");
  for await (const _ of process.stdin) {
    await lock.extend();
    console.log("held");
  }
});`
)

// Clients that reach the cluster only through haproxy keep their locks through switchovers.
func TestSwitchoverBehindHAProxy(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]string{"to the active": "/active", "round robin": "/readyz"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newCluster(t, 3)
			for _, n := range s.nodes {
				n.setEnv("HOLDFAST_ADVERTISE_NATIVE", n.host+":17619") // nothing listens there
			}
			s.start()
			extend := holdInEveryLanguage(t, startHAProxy(t, s, check))
			for i, next := range s.nodes[1:] {
				resp, err := http.PostForm(s.nodes[i].url()+"/v1/admin/handoff", url.Values{"to": {next.name}})
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				s.awaitStable(next)
				extend()
			}
		})
	}
}

func startHAProxy(t *testing.T, s *testCluster, check string) (front string) {
	front = s.nodes[0].host + ":17618"
	config := fmt.Sprintf(`global
  maxconn 100
listen holdfast
  bind %s
  mode tcp
  balance roundrobin
  timeout connect 5s
  timeout check 5s
  timeout client 1m
  timeout server 1m
  option httpchk GET %s HTTP/1.1
  http-check send hdr Host localhost
`, front, check)
	for _, n := range s.nodes {
		config += fmt.Sprintf("  server %s %s check port %s inter 200ms rise 1 fall 1\n", n.name, n.nativeAddr(), httpPort)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Need(t, "/usr/sbin/haproxy")
	harness.Start(t, exec.Command("/usr/sbin/haproxy", "-db", "-f", file))
	return front
}

// startHolder starts cmd and returns once it holds its lock. extend makes it extend the lock.
func startHolder(t *testing.T, cmd *exec.Cmd) (extend func()) {
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	lines := bufio.NewScanner(out)
	held := func() {
		if !lines.Scan() {
			t.Fatalf("%s does not hold its lock", cmd.Path)
		}
	}
	held()
	return func() {
		io.WriteString(in, "\n")
		held()
	}
}
