package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const repoRoot = "../../.."

// readmeCodeBlocks returns the README's code blocks in the given language.
func readmeCodeBlocks(t *testing.T, language string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		found = append(found, m[1])
	}
	if len(found) == 0 {
		t.Fatalf("the README has no block of %s", language)
	}
	return found
}

// TestReadmeGo checks that the README's Go snippets are part of examples/quickstart, and runs that
// example.
func TestReadmeGo(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile(filepath.Join(repoRoot, "examples/quickstart/main.go"))
	if err != nil {
		t.Fatal(err)
	}
	inFunction := strings.ReplaceAll("\n"+string(source), "\n\t", "\n")
	for _, block := range readmeCodeBlocks(t, "go") {
		if _, statements, ok := strings.Cut(block, "\n)\n\n"); ok && strings.HasPrefix(block, "import (") {
			block = statements // TestGoSamplesCompile in package docs checks the imports
		}
		if !strings.Contains(inFunction, block) {
			t.Errorf("examples/quickstart does not contain the README's\n%s", block)
		}
	}
	d := startDaemon(t)
	cmd := exec.Command("go", "run", "./examples/quickstart", d.nativeAddr)
	cmd.Dir = repoRoot
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "fencing token") {
		t.Errorf("go run ./examples/quickstart: %v\n%s", err, out)
	}
}
