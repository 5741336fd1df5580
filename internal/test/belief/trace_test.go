package belief

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// withTrace gives a history a new file in dir for its trace, and removes the file if the history passes.
// The file is not buffered, because a panic in any goroutine ends the process without a chance to flush.
func withTrace(t *testing.T, dir string, seed uint64, history func(trace io.Writer) (failure string)) {
	file := must(os.CreateTemp(dir, fmt.Sprintf("seed-%d-*.log", seed)))
	failure := fmt.Sprintf("seed %d has not finished", seed) // after a deadlock or a data race
	defer func() {
		fmt.Fprintln(file, failure)
		file.Close()
		if failure == "" {
			os.Remove(file.Name())
			return
		}
		t.Errorf("%s\ntrace: %s", failure, file.Name())
	}()
	failure = history(file)
}

// makeTraceDir creates the directory for traces. It prints the path at once, because a panic discards
// the test's log.
func makeTraceDir() string {
	dir := must(filepath.Abs(*traceDir))
	must(0, os.MkdirAll(dir, 0o755))
	fmt.Println("A history that fails or does not finish leaves its trace in", dir)
	return dir
}

func TestTraceIsKeptUnlessTheHistoryPasses(t *testing.T) {
	const endingEnv = "TEST_HISTORY_ENDING"
	if ending := os.Getenv(endingEnv); ending != "" {
		withTrace(t, makeTraceDir(), 7, func(trace io.Writer) string { return runHistoryUntil(t, ending, trace) })
		return
	}
	for ending, wantFiles := range map[string]int{"success": 0, "violation": 1, "deadlock": 1, "panic": 1} {
		t.Run(ending, func(t *testing.T) {
			dir := t.TempDir()
			cmd := exec.Command(os.Args[0], "-test.run", "^TestTraceIsKept", "-traces", dir)
			cmd.Env = append(os.Environ(), endingEnv+"="+ending)
			out, err := cmd.CombinedOutput()
			files := must(filepath.Glob(filepath.Join(dir, "seed-7-*")))
			if len(files) != wantFiles || (err == nil) != (ending == "success") {
				t.Fatalf("the traces are %q after %v:\n%s", files, err, out)
			}
			for _, path := range files {
				if trace := string(must(os.ReadFile(path))); !strings.Contains(trace, "n0 logs") || !strings.Contains(trace, "the last event") {
					t.Errorf("the trace is incomplete:\n%s", trace)
				}
				if ending == "panic" {
					path = dir
				}
				if !strings.Contains(string(out), path) {
					t.Errorf("the output does not name %s:\n%s", path, out)
				}
			}
		})
	}
}

func runHistoryUntil(t *testing.T, ending string, trace io.Writer) (failure string) {
	synctest.Test(t, func(*testing.T) {
		w, stop := newWorld(defaultSetup(), newLockedRand(1), trace)
		defer stop()
		sleep(w.ctx, probesBeginAt)
		w.log("the last event")
		switch ending {
		case "violation":
			failure = "two holders"
		case "deadlock":
			go func() { select {} }()
		case "panic":
			go panic("a bug")
		}
	})
	return failure
}
