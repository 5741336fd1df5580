package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeMicromamba makes an environment whose Python succeeds, unless PIP_STATUS says otherwise.
const fakeMicromamba = `#!/bin/sh
[ ! -e "$4" ] && mkdir -p "$4/bin" && printf '#!/bin/sh\nexit ${PIP_STATUS:-0}\n' >"$4/bin/python" && chmod +x "$4/bin/python"
`

func TestRuntimesAreInstalledOncePerPin(t *testing.T) {
	Need(t, "bash")
	dir := t.TempDir()
	write := func(name, content string) {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	script, err := os.ReadFile("../../../tools/runtimes.sh")
	if err != nil {
		t.Fatal(err)
	}
	write("runtimes.sh", string(script))
	write("runtimes/versions", "# a comment\n\npython-a gate python=1 libraries.txt\n")
	write("runtimes/libraries.txt", "gevent==1\n")
	write("bin/micromamba", fakeMicromamba)
	run := func(command string, env ...string) (string, error) {
		cmd := exec.Command("bash", dir+"/runtimes.sh", command)
		cmd.Env = append([]string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "XDG_CACHE_HOME=" + dir}, env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	expectInstall := func(when, name string, env ...string) {
		t.Helper()
		if list, _ := run("list", env...); !strings.Contains(list, name+"\n") {
			t.Errorf("%s: %s is not listed as missing:\n%s", when, name, list)
		}
		out, err := run("install", env...)
		installed, found := strings.CutPrefix(out, "setup: installing "+name+" in ")
		if err != nil || !found {
			t.Fatalf("%s: %v\n%s", when, err, out)
		}
		if list, _ := run("list", env...); !strings.Contains(list, name+" "+installed) {
			t.Errorf("%s: %s is not listed as installed:\n%s", when, name, list)
		}
		if out, err := run("install", env...); err != nil || out != "" {
			t.Errorf("%s, a second time: %v\n%s", when, err, out)
		}
	}

	if out, err := run("install", "PIP_STATUS=1"); err == nil {
		t.Errorf("pip failed, but the installation did not:\n%s", out)
	}
	expectInstall("after a failure", "python-a")
	write("runtimes/libraries.txt", "gevent==2\n")
	expectInstall("with a new library", "python-a")
	write("runtimes/versions", "python-a gate python=2 libraries.txt\n")
	expectInstall("with a new Python", "python-a")
	write("runtimes/versions", "python-a gate python=3\nbun full bun=1\n")
	expectInstall("for the gate", "python-a", GateEnv+"=1")
	expectInstall("for the full tier", "bun")
}
