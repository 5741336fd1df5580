//go:build linux

package docs

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/internal/test/harness"
)

// Each program takes and releases a lock, with the settings in the environment.
const (
	goLocker = `package main
import ("context"; "log"; "time"; "holdfast/client")
func main() {
	c, err := client.NewFromEnv()
	if err == nil {
		err = c.Do(context.Background(), "jobs/go", func(context.Context, *client.Lock) error { return nil }, client.WithWait(time.Minute))
	}
	if err != nil {
		log.Fatal(err)
	}
}`
	pythonLocker = `
import holdfast
with holdfast.Client.from_env().lock("jobs/python", wait=60):
    pass`
	nodeLocker = nodeClient + `await client.withLock("jobs/node", { waitMs: 60_000 }, () => {}); await client.close();`
	javaLocker = `import holdfast.Holdfast;
class Locker {
    public static void main(String[] args) throws Exception {
        try (Holdfast holdfast = Holdfast.builder().fromEnv().build()) {
            holdfast.acquire("jobs/java").close();
        }
    }
}`
)

// testdata/setup.sh says what the cluster of holdfast setup must do.
func TestGeneratedCluster(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t, "a network namespace")
	harness.Need(t, "curl", "node", "chromium", "openssl")
	python := harness.PinnedRuntime(t, "python").Program(t, "python3")
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		t.Fatal(err)
	}
	r := newReader(t, repoRoot+"/docs/running/production.md")
	r.writeFile("main.go", goLocker)
	if out, err := exec.Command("go", "build", "-o", r.dir+"/go-client", r.dir+"/main.go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.writeFile("Locker.java", javaLocker)
	r.writeFile("java-client", "#!/bin/sh\nexec"+shellCommand(harness.JavaCommand(t, "Locker", r.dir+"/Locker.java")))
	r.writeFile("python-client", "#!/bin/sh\nexec"+shellCommand([]string{"env", "PYTHONPATH=" + root + "/clients/python", python, "-Bc", pythonLocker}))
	r.writeFile("js-client", "#!/bin/sh\nexec"+shellCommand([]string{"env", "-C", root + "/clients/js", "node", "--input-type=module", "-e", nodeLocker}))

	ctx, cancel := context.WithTimeout(t.Context(), 2*pageTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		root+"/internal/test/e2e/docs/testdata/setup.sh", filepath.Dir(harness.Holdfastd.Path()))
	cmd.Dir, cmd.Env = r.dir, r.env
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v, after\n%s", err, out)
	}
}
