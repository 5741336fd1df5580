package codegen

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

func TestGeneratedPythonClient(t *testing.T) {
	python, dir := harness.PinnedRuntime(t, "python"), t.TempDir()
	// The generator formats its output with the ruff that it finds in the PATH.
	output := runCommand(t, "env", python.PathEnv(t), "RUFF_NO_CACHE=true", python.Program(t, "openapi-python-client"), "generate",
		"--fail-on-warning", "--path", "../openapi.json", "--meta", "none", "--output-path", dir+"/generated")
	if want := "Generating " + dir + "/generated\n"; output != want {
		t.Errorf("the generator printed\n%s", output)
	}

	document, err := os.ReadFile("../openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	modules, err := filepath.Glob(dir + "/generated/api/*/[a-z]*.py")
	if want := strings.Count(string(document), `"operationId"`); err != nil || len(modules) != want {
		t.Errorf("%d of %d operations were generated, error %v", len(modules), want, err)
	}

	const authToken = "an-auth-token-for-tests"
	server := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+authToken)
	const want = `anonymous unauthenticated
ready True
query granted not-granted
True
released
body granted True
True
200
409
free
multipart granted
`
	if got := runCommand(t, "env", "PYTHONPATH="+dir, python.Program(t, "python3"), "testdata/main.py", "http://"+server.HTTPAddr, authToken); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
