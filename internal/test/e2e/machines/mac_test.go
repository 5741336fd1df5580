//go:build machines

package machines

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

var macPackages = flag.String("mac-packages", "./client/... ./cmd/server/... ./examples/... ./internal/... ./wire/...", "packages to test as on a Mac")

// The short tests pass with the files that Go selects for macOS, and without what only Linux has.
// The CLI is left out: it cannot list processes here without /proc.
func TestLikeAMac(t *testing.T) {
	harness.NeedRoot(t, "namespaces")
	harness.Need(t, "ip", "unshare")
	wrapper, err := filepath.Abs("testdata/like-a-mac.sh")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", append([]string{"test", "-short", "-count=1", "-vet=off", "-exec", wrapper}, strings.Fields(*macPackages)...)...)
	cmd.Dir = repoRoot
	goRoot := strings.TrimSpace(goOutput(t, "linux", "env", "GOROOT")) // go finds it through /proc
	cmd.Env = append(os.Environ(), "GOFLAGS=-overlay="+macOverlay(t), "GOROOT="+goRoot)
	cmd.Env = append(cmd.Env, harness.BinDirEnv+"=") // the programs that other stages have built are those for Linux
	mustRun(t, cmd)
}

var buildConstraint = regexp.MustCompile(`(?m)^//go:build .*`)

// macOverlay returns a file for the -overlay flag that replaces the files for Linux with those for macOS.
func macOverlay(t *testing.T) string {
	linux, mac := sourceFiles(t, "linux"), sourceFiles(t, "darwin")
	replace := map[string]string{}
	for _, path := range linux {
		if !slices.Contains(mac, path) {
			replace[path] = ""
		}
	}
	for _, path := range mac {
		if slices.Contains(linux, path) {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		replace[path] = writeTemp(t, buildConstraint.ReplaceAll(text, nil))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return writeTemp(t, overlay)
}

func sourceFiles(t *testing.T, system string) []string {
	var format string
	for _, kind := range []string{"GoFiles", "TestGoFiles", "XTestGoFiles"} {
		format += "{{range ." + kind + "}}{{$.Dir}}/{{.}}\n{{end}}"
	}
	files := strings.Split(goOutput(t, system, "list", "-e", "-f", format, "holdfast/..."), "\n")
	return slices.DeleteFunc(files, func(path string) bool { return strings.Contains(path, "/cmd/holdfast/") })
}

func goOutput(t *testing.T, system string, args ...string) string {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOOS="+system)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

func writeTemp(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
