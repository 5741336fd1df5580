//go:build linux

package docs

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The preludes declare what the samples leave to the reader's program. The work prints "working" and
// reads a line. It fails if that is "fail", and otherwise returns.
const (
	goPrelude = `package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"holdfast/client"
)

var (
	ctx, _            = signal.NotifyContext(context.Background(), syscall.SIGTERM)
	c, _              = client.NewFromEnv()
	samples           = map[string]func() error{}
	lines             = make(chan string)
	rebuild, schedule = writeReport, writeReport
	syncOrders        = writeReport
)

func writeReport(ctx context.Context, token uint64) error {
	fmt.Println("working", token)
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case line := <-lines:
		return map[string]error{"fail": errors.New("the work failed")}[line]
	}
}

func main() {
	go func() {
		var line string
		fmt.Scan(&line)
		lines <- line
	}()
	log.SetFlags(0)
	if err := samples[os.Args[1]](); err != nil {
		log.Fatal(err)
	}
}
`
	pythonPrelude = `
import asyncio, holdfast
def write_report(token):
    print("working", token)
    if (line := input()) == "fail":
        raise LookupError(f"the work {line}ed")
rebuild = schedule = sync = write_report
`
	pythonClient  = "client = holdfast.Client.from_env()\n"
	pythonAsyncio = `
async def write_report(token):
    await asyncio.to_thread(rebuild, token)
async def main():
`
	nodePrelude = `
import { once } from "node:events";
async function writeReport(token, signal) {
  console.log("working", token);
  const [line] = await once(process.stdin.ref(), "data", { signal }).finally(() => process.stdin.unref());
  if (String(line) === "fail\n") throw new Error("the work failed");
}
const rebuild = writeReport, schedule = writeReport, syncOrders = writeReport;
`
	nodeClient = `import { Client } from "holdfast"; const client = Client.fromEnv();`
)

func TestGoSamples(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	r := newReader(t, repoRoot+"/docs/reference/client-go.md")
	r.writeFile("main.go", goPrelude)
	build := exec.Command("go", "build", "-o", r.dir+"/samples", r.dir+"/main.go")
	program := func(name, source string) string {
		imports := importsPattern.FindString(source)
		end := "return nil"
		if name == "Lead" { // it leaves err to the reader
			end = "return err"
		}
		r.writeFile(name+".go", fmt.Sprintf("package main\n%sfunc init() { samples[%q] = func() error {%s%s } }", imports, name, source[len(imports):], end))
		build.Args = append(build.Args, r.dir+"/"+name+".go")
		return "exec " + shellQuote(r.dir+"/samples") + " " + name
	}
	samples := []sample{
		{kind: blockSample, command: program("Do", r.block("c.Do(")), handlesSIGTERM: true, reportsRelease: true},
		{kind: blockSample, command: program("Readme", newReader(t, readme).block("c.Do(")), handlesSIGTERM: true, reportsRelease: true},
		{kind: trySample, command: program("TryDo", r.block("c.TryDo(", "10*time", "2*time")), handlesSIGTERM: true},
		{kind: jobSample, command: program("Job", r.block("WithHoldAtLeast")), handlesSIGTERM: true},
		{kind: leadSample, command: program("Lead", newReader(t, guidesDir+"/leader-election.md").block("c.Lead(", "10*time", "30*time")), handlesSIGTERM: true},
	}
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkOutlastsLease(r, samples[1].command)
	r.block("holdfasttest.New") // that package's tests run it
	runUnderFaults(r, samples)
	r.checkSamplesUsed()
}

func TestPythonSamples(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	python := shellQuote(harness.PinnedRuntime(t, "python").Program(t, "python3"))
	r, cd := newClientReader(t, "clients/python")
	r.env = append(r.env, "PYTHONPYCACHEPREFIX="+t.TempDir(), "PYTHONDONTWRITEBYTECODE=")
	program := func(source string) string { return cd + "exec " + python + " -uc " + shellQuote(pythonPrelude+source) }
	withClient := func(source string) string { return program(pythonClient + source) }

	shared := newReader(t, repoRoot+"/docs/reference/clients.md")
	job := withClient(shared.block("hold_at_least"))
	r.start(job).expect("^working").send("fail").expectExit(1)
	for range 2 { // the other hosts
		r.start(job).expectExit(0)
	}
	r.start(withClient(shared.block("client.holders"))).expect(`:\d+  \d+`).expectExit(0)
	shared.block("@app.task") // TestCeleryTaskIsRetried
	shared.checkSamplesUsed()

	r.writeFile("test_sample.py", r.block("pytest"))
	r.start(cd + "PYTHONPYCACHEPREFIX= " + python + " -Bm pytest -p pytest_holdfast -p no:cacheprovider " + shellQuote(r.dir)).expect("1 passed").expectExit(0)

	// The first batch loses the lock, so the second must not run.
	const batches = "batches = [client.close, lambda: exit(3)]\ndef export(batch, token):\n    print('exporting')\n    batch()\n"
	r.start(withClient(batches + r.block("orders/export"))).expect("^exporting").expectExit(1)

	checkOutlastsLease(r, program(newReader(t, readme).block("holdfast.Client.from_env")))
	indented := strings.ReplaceAll("\n"+r.block("AsyncClient"), "\n", "\n    ")
	runUnderFaults(r, []sample{
		{kind: blockSample, command: program(r.block("holdfast.Client.from_env", "def write_report", "def unused")), reportsRelease: true},
		{kind: blockSample, command: program(newReader(t, readme).block("holdfast.Client.from_env")), reportsRelease: true},
		{kind: blockSample, command: program(pythonAsyncio + indented + "\nasyncio.run(main())"), reportsRelease: true},
		{kind: blockSample, command: withClient(r.block("@order_lock", "orders/", "reports/") + `ship("daily")`), reportsRelease: true},
		{kind: trySample, command: withClient(r.block("try_with_lock", "wait=10", "wait=2"))},
		{kind: jobSample, command: job},
		{kind: leadSample, command: withClient(r.block("client.lead"))},
	})
	r.checkSamplesUsed()
}

func TestJavaScriptSamples(t *testing.T) {
	t.Parallel()
	harness.Need(t, "node")
	r, cd := newClientReader(t, "clients/js")
	program := func(source string) string {
		return cd + "exec node --input-type=module -e " + shellQuote(nodePrelude+source)
	}
	r.start(program(r.block("startServer"))).expect("a lost lock").expectExit(0)
	// The timer outlives a failed run, and runs the job again after the minimum hold.
	timer := r.start(program(nodeClient + r.block("setInterval", "240_000", "80", "300_000", "100")))
	timer.expect("^working").send("fail").expect("^working").Kill()
	runUnderFaults(r, []sample{
		{kind: blockSample, command: program(r.block("fromEnv", "function writeReport", "function unused"))},
		{kind: trySample, command: program(nodeClient + r.block("tryWithLock", "10_000", "2000"))},
		{kind: jobSample, command: program(nodeClient + r.block("holdAtLeastMs", "setInterval(() => syncOnce().catch(console.error), 300_000)", "await syncOnce()"))},
		{kind: leadSample, command: program(nodeClient + r.block("client.lead"))},
	})
	r.checkSamplesUsed()
}

// Other tests run the commands that install a client and its server as the manual or the README has
// them, so the clients' READMEs must have the same.
func TestClientReadmesHaveTestedInstallCommands(t *testing.T) {
	manual, compose := readFile(t, repoRoot+"/docs/running/install.md"), newReader(t, readme).block("docker compose")
	for _, client := range []string{"python", "js"} {
		r := newReader(t, repoRoot+"/clients/"+client+"/README.md")
		if install := strings.TrimSpace(r.block("./holdfastd-")); !strings.Contains(manual, "`"+install+"`") {
			t.Errorf("%s: install.md does not have %q", client, install)
		}
		if got := r.block("docker compose"); got != compose {
			t.Errorf("%s: got %q, want %q", client, got, compose)
		}
	}
}

// The tests of the samples replace the work, so this one runs each first program as it is printed.
func TestClientReadmesTakeAFirstLock(t *testing.T) {
	t.Parallel()
	harness.Need(t, "node")
	python := shellQuote(harness.PinnedRuntime(t, "python").Program(t, "python3"))
	for _, c := range []struct{ dir, sample, interpreter string }{
		{"clients/python", "from_env", python + " -Bc "},
		{"clients/js", "fromEnv", "node --input-type=module -e "},
	} {
		r, cd := newClientReader(t, c.dir)
		r.start(cd + "exec " + c.interpreter + shellQuote(r.block(c.sample))).expect(`^fencing token \d+`).expectExit(0)
	}
}

func TestClientReadmesInstallPythonFromAClone(t *testing.T) {
	command := regexp.MustCompile("`pip install (\\./[^`]+)`").FindStringSubmatch(readFile(t, repoRoot+"/clients/python/README.md"))
	if command == nil {
		t.Fatal("the README does not install from a clone")
	}
	if !linkTargetExists(filepath.Join(repoRoot, command[1], "pyproject.toml"), "") {
		t.Errorf("%s is not a Python project", command[1])
	}
}

// newClientReader starts a node for the README in dir. It also returns a command that changes to dir.
func newClientReader(t *testing.T, dir string) (*reader, string) {
	dir, err := filepath.Abs(filepath.Join(repoRoot, dir))
	if err != nil {
		t.Fatal(err)
	}
	r := newReader(t, dir+"/README.md")
	node := harness.StartServer(t, harness.Holdfastd)
	r.env = append(r.env, "HOLDFAST_ADDRS="+node.NativeAddr, "HOLDFASTD="+harness.Holdfastd.Path())
	return r, "cd " + shellQuote(dir) + "\n"
}

func (r *reader) checkSamplesUsed() {
	for _, b := range r.blocks {
		if !r.used[b.line] && slices.Contains([]string{"go", "python", "js"}, b.language) {
			r.t.Errorf("the test does not run the block at line %d", b.line)
		}
	}
}
