package e2e

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// runInJSClientDir runs a command in the JavaScript client's directory and returns its output.
func runInJSClientDir(t *testing.T, env []string, command string, args ...string) string {
	t.Helper()
	harness.Need(t, command)
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command, args...)
	cmd.WaitDelay = 10 * time.Second // child processes may keep the output open
	cmd.Dir = filepath.Join(repoRoot, "clients/js")
	cmd.Env = append(append(os.Environ(), env...), "HOLDFASTD="+harness.Holdfastd.Path())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s %v: %v\n%s", command, args, err, out)
	}
	return string(out)
}

// Type-check the sources against index.d.ts, then index.d.ts as users see it, with and without Node's
// types, and the service example.
func TestJavaScriptTypes(t *testing.T) {
	t.Parallel()
	node := harness.PinnedRuntime(t, "node")
	tools := filepath.Join(node.Dir(t), "tools")
	tsc := func(args ...string) {
		t.Helper()
		runInJSClientDir(t, []string{node.PathEnv(t)}, tools+"/node_modules/.bin/tsc", args...)
	}
	tsc("--project", "test/types")
	tsc("--project", "test/types/tsconfig.usage.json")
	runJSFile(t, node, jsTypesTest, "TEST_JS_TOOLS="+tools)
	tsc("--noEmit", "--strict", "--allowJs", "--checkJs", "--module", "nodenext", "--types", "node",
		"--typeRoots", tools+"/node_modules/@types", serviceDir+"/node/main.mjs")
}

const jsTypesTest = "test/tools/types.test.js"

// Run the JavaScript client's own tests: golden frames, a real node, and a cluster whose nodes fail
// and restart.
func TestJavaScriptClient(t *testing.T) {
	t.Parallel()
	for _, node := range harness.Runtimes(t, "node") {
		t.Run(node.Name, func(t *testing.T) {
			runJSTests(t, node, "test/*.test.js")
		})
	}
}

// Run the tests that need the tools of tools/runtimes/package.json, Bun or Deno.
func TestJavaScriptTools(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	node := harness.PinnedRuntime(t, "node")
	runJSTests(t, node, "test/tools/*.test.js",
		"TEST_JS_TOOLS="+filepath.Join(node.Dir(t), "tools"),
		"TEST_BUN="+harness.PinnedRuntime(t, "bun").Program(t, "bun"),
		"TEST_DENO="+harness.PinnedRuntime(t, "deno").Program(t, "deno"))
}

func runJSTests(t *testing.T, node harness.Runtime, pattern string, env ...string) {
	t.Helper()
	files, err := fs.Glob(os.DirFS(filepath.Join(repoRoot, "clients/js")), pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no files match %s: %v", pattern, err)
	}
	for _, file := range files {
		if file == jsTypesTest {
			continue // see TestJavaScriptTypes
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			if file == "test/package.test.js" {
				harness.FullTier(t)
				runJSFile(t, node, file, "TEST_JS_TOOLS="+filepath.Join(harness.PinnedRuntime(t, "node").Dir(t), "tools"))
				return
			}
			runJSFile(t, node, file, env...)
		})
	}
}

func runJSFile(t *testing.T, node harness.Runtime, file string, env ...string) {
	t.Helper()
	output := runInJSClientDir(t, append(env, node.PathEnv(t)), node.Program(t, "node"), "--test", file)
	if !regexp.MustCompile(`(?m)^\S+ skipped 0$`).MatchString(output) {
		t.Errorf("tests were skipped:\n%s", output)
	}
}
