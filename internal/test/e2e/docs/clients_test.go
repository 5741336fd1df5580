//go:build linux

package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The preludes declare what the samples leave to the reader's program. Like a job of installJobs,
// the work runs until finish is called.
const (
	pythonPrelude = `
import asyncio, sys, holdfast
def write_report(token):
    print("working", token)
    sys.stdin.read()
rebuild = schedule = sync = write_report
`
	pythonClient  = "client = holdfast.Client.from_env()\n"
	pythonAsyncio = `
async def write_report(token):
    await asyncio.to_thread(rebuild, token)
async def main():
`
	nodePrelude = `
import { text } from "node:stream/consumers";
async function writeReport(token) {
  console.log("working", token);
  await text(process.stdin);
}
const rebuild = writeReport, schedule = writeReport;
`
	nodeClient = `import { Client } from "holdfast"; const client = Client.fromEnv();`
)

func TestPythonSamples(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	python := shellQuote(harness.PinnedRuntime(t, "python-newest").Program(t, "python3"))
	r, cd := newClientReader(t, "clients/python")
	program := func(source string) string { return cd + python + " -Buc " + shellQuote(pythonPrelude+source) }
	withClient := func(source string) string { return program(pythonClient + source) }

	r.start(program(r.block("holdfast.Client.from_env"))).expect("^working").finish()
	indented := strings.ReplaceAll("\n"+r.block("AsyncClient"), "\n", "\n    ")
	r.start(program(pythonAsyncio + indented + "\nasyncio.run(main())")).expect("^working").finish()
	r.writeFile("test_sample.py", r.block("pytest"))
	r.start(cd + python + " -Bm pytest -p pytest_holdfast -p no:cacheprovider " + shellQuote(r.dir)).expect("1 passed").expectExit(0)

	shared := newReader(t, repoRoot+"/docs/reference/clients.md")
	scheduled := withClient(shared.block("release_after"))
	r.start(scheduled).expect("^working").finish()
	r.start(scheduled).expectExit(0)
	r.start(withClient(shared.block("client.holders"))).expect(`:\d+  \d+`).expectExit(0)

	followClientSamples(r, withClient, "wait=10", "wait=0.01")
}

func TestJavaScriptSamples(t *testing.T) {
	t.Parallel()
	harness.Need(t, "node")
	r, cd := newClientReader(t, "clients/js")
	program := func(source string) string {
		return cd + "node --input-type=module -e " + shellQuote(nodePrelude+source)
	}
	r.start(program(r.block("fromEnv"))).expect("^working").finish()
	r.start(program(r.block("startServer"))).expect("a lost lock").expectExit(0)
	followClientSamples(r, func(source string) string { return program(nodeClient + source) }, "10_000", "10")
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

// followClientSamples runs the samples that try, lead and handle errors. No sample may be left then.
func followClientSamples(r *reader, program func(string) string, wait, shortWait string) {
	try := program(r.block("cache/rebuild"))
	holder := r.start(try).expect("^working")
	r.start(try).expectExit(0)
	holder.finish()

	r.start(program(r.block("client.lead"))).expect("^working")

	holder = r.start(program(r.block(wait))).expect("^working")
	impatient := program(r.block(wait, wait, shortWait))
	r.start(impatient).expect("^busy").expectExit(0)
	r.start("holdfast force-release reports/daily --reason test --yes").expectExit(0)
	holder.finish()
	holder.expect("^lost")
	r.start("export HOLDFAST_ADDRS=" + harness.ReserveAddr(r.t) + "\n" + impatient).expect("^unreachable").expectExit(0)

	for _, b := range r.blocks {
		if !r.used[b.line] && (b.language == "python" || b.language == "js") {
			r.t.Errorf("the test does not run the block at line %d", b.line)
		}
	}
}
