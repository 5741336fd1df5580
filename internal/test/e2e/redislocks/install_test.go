package redislocks

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// python is Debian's, to which tools/setup.sh adds the venv module.
const python = "/usr/bin/python3"

var (
	pythonLibraries = installation("python", []string{python},
		python+" -m venv venv && venv/bin/python -m pip install -q --no-deps --only-binary :all: -r requirements.txt && venv/bin/python -m pip check")
	nodeLibraries = installation("node", []string{"node", "npm"},
		"npm ci --ignore-scripts --no-audit --no-fund")
	jvmLibraries = installation("jvm", []string{"java", "javac", "mvn"},
		"mvn -B -q dependency:copy-dependencies -DoutputDirectory=lib && javac -proc:none -cp 'lib/*' -d classes Locks.java")
)

// installation returns a function that gives the directory in which script has run on a copy of
// testdata/name. The first of tools is the one that runs what is installed.
func installation(name string, tools []string, script string) func(*testing.T) string {
	once := sync.OnceValues(func() (string, error) { return install(name, tools[0], script) })
	return func(t *testing.T) string {
		t.Helper()
		harness.Need(t, tools...)
		dir, err := once()
		if err != nil {
			t.Fatalf("install testdata/%s: %v", name, err)
		}
		return dir
	}
}

// install works in a directory that outlives the run and is named after its inputs, so a later run
// needs no registry.
func install(name, runtime, script string) (dir string, err error) {
	source := filepath.Join("testdata", name)
	version, err := exec.Command(runtime, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%s --version: %w", runtime, err)
	}
	inputs := fmt.Appendf(nil, "%q %q", version, script)
	entries, err := os.ReadDir(source)
	if err != nil {
		return "", err
	}
	files := map[string][]byte{}
	for _, entry := range entries {
		if entry.IsDir() { // such as the node_modules of someone who updates the lock file
			continue
		}
		content, err := os.ReadFile(filepath.Join(source, entry.Name()))
		if err != nil {
			return "", err
		}
		files[entry.Name()] = content
		inputs = fmt.Appendf(inputs, " %q %q", entry.Name(), content)
	}

	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "holdfast-redislocks", name)
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Open(cache) // other runs share the directory
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}

	// A virtualenv cannot be renamed into place, so a file marks a complete installation.
	dir = filepath.Join(cache, fmt.Sprintf("%.8x", sha256.Sum256(inputs)))
	complete := filepath.Join(dir, "complete")
	if _, err := os.Stat(complete); err == nil {
		return dir, nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	for file, content := range files {
		if err := os.WriteFile(filepath.Join(dir, file), content, 0o644); err != nil {
			return "", err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return dir, os.WriteFile(complete, nil, 0o644)
}
