package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Runtime is an installation of Python, Node, Bun, Deno or a tool from tools/runtimes/versions, or the
// system's own.
type Runtime struct {
	Name string
	dir  string // empty if it is not installed, or is the system's
}

// Runtimes returns this tier's pinned runtimes of a family, "python" or "node", whether or not they are
// installed. If none is, the system's comes too. It keeps the test out of "make test".
func Runtimes(t testing.TB, family string) []Runtime {
	t.Helper()
	found := slices.DeleteFunc(pinnedRuntimes(t), func(r Runtime) bool { return !strings.HasPrefix(r.Name+"-", family+"-") })
	if !slices.ContainsFunc(found, func(r Runtime) bool { return r.dir != "" }) {
		found = append(found, Runtime{Name: family + "-system"})
	}
	return found
}

// PinnedRuntime returns the runtime of that name. If it is not one of the gate's, call FullTier first.
// It keeps the test out of "make test".
func PinnedRuntime(t testing.TB, name string) Runtime {
	t.Helper()
	for _, r := range pinnedRuntimes(t) {
		if r.Name == name {
			return r
		}
	}
	t.Fatalf("tools/runtimes/versions has no %s for this tier", name)
	return Runtime{}
}

// System reports whether r is the system's own, which has no pinned libraries.
func (r Runtime) System() bool { return strings.HasSuffix(r.Name, "-system") }

// Dir returns the directory of a pinned runtime, and skips the test if it is not installed.
func (r Runtime) Dir(t testing.TB) string {
	t.Helper()
	if r.dir == "" {
		t.Skipf("needs %s of tools/runtimes/versions: tools/setup.sh installs it with micromamba", r.Name)
	}
	return r.dir
}

// Program returns the command for one of r's programs, and skips the test if r is not installed.
func (r Runtime) Program(t testing.TB, name string) string {
	t.Helper()
	if r.System() {
		Need(t, name)
		return name
	}
	return filepath.Join(r.Dir(t), "bin", name)
}

// PathEnv returns the setting of PATH under which scripts find r's programs first.
func (r Runtime) PathEnv(t testing.TB) string {
	t.Helper()
	if r.System() {
		return "PATH=" + os.Getenv("PATH")
	}
	return "PATH=" + filepath.Join(r.Dir(t), "bin") + string(os.PathListSeparator) + os.Getenv("PATH")
}

func pinnedRuntimes(t testing.TB) (all []Runtime) {
	t.Helper()
	Need(t, "bash")
	list, err := listRuntimes()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(list) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, Runtime{name, dir})
	}
	return all
}

var listRuntimes = sync.OnceValues(func() (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	cmd := exec.Command(filepath.Join(root, "tools/runtimes.sh"), "list")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("list the runtimes: %w", err)
	}
	return string(out), nil
})
