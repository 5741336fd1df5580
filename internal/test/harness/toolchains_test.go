package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestSetupNamesOldToolchains(t *testing.T) {
	Need(t, "bash")
	current := map[string]string{
		"go": "echo go version go1.27.0 linux/amd64", "python3": "echo Python 3.15.0", "javac": "echo javac 25",
		"mvn": "echo 'Apache Maven 3.10.0 (4234abd)'; echo Java version: 17.0.1", "node": "echo v26.0.0",
	}
	for _, c := range []struct{ program, script, want string }{
		{"mvn", "echo Apache Maven 4.0.0", ""},
		{"go", "echo go version go1.26.8", "setup: Go 1.27 or later is needed, and the go on the PATH is 1.26.8\n"},
		{"python3", "echo Python 3.9.2", "setup: Python 3.15 or later is needed, and the python3 on the PATH is 3.9.2\n"},
		{"javac", "echo javac 17.0.2", "setup: Java 25 or later is needed, and the javac on the PATH is 17.0.2\n"},
		{"mvn", `printf '\033[1mApache Maven 3.9.11\033[0m\n'`, "setup: Maven 3.10 or later is needed, and the mvn on the PATH is 3.9.11\n"},
		{"node", "echo v24.16.0", "setup: Node.js 26 or later is needed, and the node on the PATH is 24.16.0\n"},
		{"node", "exit 127", "setup: Node.js 26 or later is needed, and there is no working node on the PATH\n"},
	} {
		dir := t.TempDir()
		for program, script := range current {
			if program == c.program {
				script = c.script
			}
			if err := os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("bash", "../../../tools/toolchains.sh")
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.script, out, err, c.want)
		}
	}
}
