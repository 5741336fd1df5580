package harness

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// Version is the version that the programs under test report.
const Version = "v1.2.3-test"

// BinDirEnv names a directory through which the test binaries of one run share their programs.
// Without it, each test binary builds its own.
const BinDirEnv = "TEST_BIN_DIR"

// Program is a command of this repository.
type Program struct {
	Name    string // of the executable
	Package string
	Race    bool   // build it with the race detector
	Tags    string // build tags
}

var (
	Holdfastd = Program{Name: "holdfastd", Package: "holdfast/cmd/server"}
	Holdfast  = Program{Name: "holdfast", Package: "holdfast/cmd/holdfast"}
)

var binDir string // set by Main.Run

// Path returns the executable. TestMain must have listed the program in WithPrograms.
func (p Program) Path() string {
	if binDir == "" {
		panic("harness: TestMain does not call WithPrograms")
	}
	name := p.Name
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	if p.Race {
		return filepath.Join(binDir, p.Tags, "race", name)
	}
	return filepath.Join(binDir, p.Tags, name)
}

// Main builds programs and then runs a package's tests. goleak.VerifyTestMain accepts it.
type Main struct {
	m        *testing.M
	programs []Program
}

// WithPrograms returns a Main for tests that need the given programs.
func WithPrograms(m *testing.M, programs ...Program) Main { return Main{m, programs} }

// Run returns the exit code of the tests.
func (m Main) Run() int {
	if flag.Parse(); Alone() {
		flag.Set("test.parallel", "1")
	}
	RestoreChildSignals()
	binDir = os.Getenv(BinDirEnv)
	os.Unsetenv(BinDirEnv) // a nested go test may build with a seeded fault
	if binDir == "" {
		var err error
		if binDir, err = os.MkdirTemp("", "holdfast-programs-"); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(binDir)
	}
	for _, p := range m.programs {
		if err := p.build(); err != nil {
			fmt.Fprintf(os.Stderr, "build %s: %v\n", p.Name, err)
			return 1
		}
	}
	return m.m.Run()
}

// build builds the program, unless another test binary of this run has done so.
func (p Program) build() error {
	lock, err := os.Create(filepath.Join(binDir, fmt.Sprintf(".%s.%t.lock", p.Name, p.Race)))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := lockFile(lock); err != nil {
		return err
	}
	if _, err := os.Stat(p.Path()); err == nil {
		return nil
	}
	// The tests may belong to a nested module, which lacks the program's dependencies.
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-buildvcs=false", fmt.Sprint("-race=", p.Race), "-tags="+p.Tags, "-ldflags=-w -X main.version="+Version, "-o", p.Path(), p.Package)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// moduleRoot returns the top directory of the repository.
func moduleRoot() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "holdfast").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}
