//go:build linux

package docs

import (
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// pythonReader runs the Python samples of a reference page against a node of its own.
type pythonReader struct {
	*reader
	python string
}

func newPythonReader(t *testing.T, page string) pythonReader {
	python := harness.PinnedRuntime(t, "python").Program(t, "python3")
	clientDir, err := filepath.Abs(repoRoot + "/clients/python")
	if err != nil {
		t.Fatal(err)
	}
	r := newReader(t, repoRoot+"/docs/reference/"+page)
	node := harness.StartServer(t, harness.Holdfastd)
	r.env = append(r.env, "HOLDFAST_ADDRS="+node.NativeAddr, "HOLDFAST_HTTP_ADDRS="+node.HTTPAddr, "PYTHONPATH="+clientDir)
	return pythonReader{r, python}
}

// run starts a program that consists of the prelude, a client and the given parts.
func (r pythonReader) run(parts ...string) *terminal {
	return r.start("exec" + shellCommand([]string{r.python, "-Buc", pythonPrelude + pythonClient + strings.Join(parts, "\n")}))
}

// The task succeeds only if its work has. Celery's apply runs the retries at once, without a broker.
func TestCeleryTaskIsRetried(t *testing.T) {
	t.Parallel()
	r := newPythonReader(t, "clients.md")
	task := r.run("import celery; app = celery.Celery()", r.block("@app.task"), `
with client.lock("jobs/sync-orders"):
    print("busy:", sync_orders.apply().state)
print("free:", sync_orders.apply().state)`)
	task.expect("^busy: FAILURE")
	task.expect("^working").send("fail").expect("^working").send("return").expect("^free: SUCCESS").expectExit(0)
}

func TestSpecialCaseSamples(t *testing.T) {
	t.Parallel()
	r := newPythonReader(t, "client-special-cases.md")
	const try = "holdfast run reports/daily --try -- true"

	yielding := r.run(`def write_next_page(): print("working"); others_wait.wait()`, r.block("on_contended")).expect("^working")
	r.start("holdfast run reports/daily --wait 20s -- true").expectExit(0)
	yielding.expectExit(0)

	// A consumer that fails frees the key, although it still refers to the generator.
	indent := strings.NewReplacer("\n", "\n    ").Replace
	r.run("write_page = write_report", indent("try:\n"+r.block("closing(")), `except LookupError: print("locked:", client.locked("reports/daily"))`).
		expect("^working 0").send("return").expect("^working 1").send("fail").expect("^locked: False").expectExit(0)

	// The thread keeps the lock after its task was cancelled.
	thread := r.run(indent("async def sample():\n"+r.block("to_thread")), `
async def main():
    task = asyncio.create_task(sample())
    while not await asyncio.to_thread(client.locked, "reports/daily"):
        pass
    task.cancel()
    await asyncio.wait([task])
    print("cancelled")
asyncio.run(main())`).expect("cancelled")
	r.start(try).expectExit(75)
	thread.send("return").expectExit(0)
	r.start(try).expectExit(0)
	r.checkSamplesUsed()
}

func TestRedisProxySamples(t *testing.T) {
	t.Parallel()
	r := newPythonReader(t, "redis-proxy.md")
	addr := harness.ReserveAddr(t)
	r.start("exec holdfast redis-proxy --listen " + addr).expect("serving Redis clients")
	script := r.block("locks.eval")
	p := r.run("def write_report(): rebuild(0)", r.block("from_url", "127.0.0.1:6380", addr), script, script)
	p.expect("^working").send("return").expect("^working").send("return").expect("^working")
	r.run(`import redis; locks = redis.Redis.from_url("redis://`+addr+`")`, script).expect("^RuntimeError: the key is busy").expectExit(1)
	r.start("holdfast force-release redis/0/nightly-report --reason test --yes").expectExit(0)
	p.send("return").expect("^RuntimeError: the lock was lost").expectExit(1)
	r.checkSamplesUsed()
}
