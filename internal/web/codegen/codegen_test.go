// Package codegen checks that a client generated from the OpenAPI document works. It is a separate
// module, to keep the generator out of the server's dependencies.
package codegen

import (
	"os"
	"os/exec"
	"testing"

	"holdfast/internal/test/harness"

	_ "github.com/oapi-codegen/runtime" // imported by the generated code
)

func runCommand(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

func TestMain(m *testing.M) { os.Exit(harness.WithPrograms(m, harness.Holdfastd).Run()) }

func TestGeneratedClient(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	runCommand(t, "go", "tool", "oapi-codegen", "-generate", "types,client", "-package", "main", "-o", dir+"/client.go", "../openapi.json")
	runCommand(t, "go", "build", "-o", dir+"/client", dir+"/client.go", dir+"/main.go")
	const want = "granted int64\nextended true\nlisted true int64 int64\nreleased\nnot-holder\ngranted\ntrue\n"
	if got := runCommand(t, dir+"/client", "http://"+harness.StartServer(t, harness.Holdfastd).HTTPAddr); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
