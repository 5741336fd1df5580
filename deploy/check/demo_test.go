package check

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The demo is the compose file run for real: killed, cut off, healed, stopped,
// while a hundred locks are held and one is taken all the time.
func TestDemo(t *testing.T) { runDemo(t) }

// In Raft mode the demo also fails unless the isolated node refuses.
func TestDemoInRaftMode(t *testing.T) {
	t.Parallel() // it mostly waits
	runDemo(t, "MODE=raft")
}

func runDemo(t *testing.T, env ...string) {
	t.Helper()
	cmd := exec.Command("tools/demo.sh")
	cmd.Dir, cmd.Env = root, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(out), "0 of 100 held locks lost, 0 tokens went back") {
		t.Error("the canary's summary is missing")
	}
}
