// Package examples runs every example, with real programs.
package examples

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/pgtest"
)

// One machine runs the job. The others skip it, even if they start after it has ended.
func TestCron(t *testing.T) {
	addr, _ := serve(t)
	script(t, "sync-orders", "echo syncing; read -r _; echo done")
	crontab, err := os.ReadFile("cron/crontab")
	if err != nil {
		t.Fatal(err)
	}
	_, line, found := strings.Cut(string(crontab), "\n*/5 * * * * ")
	if !found {
		t.Fatal("the crontab has no job")
	}
	env := []string{"HOLDFAST_ADDRS=" + addr}
	first := run(t, env, "sh", "-c", line)
	first.await("^syncing$")
	if code, said := run(t, env, "sh", "-c", line).exit(); code != 0 || said != "" {
		t.Errorf("the second machine ended with %d and said %q", code, said)
	}
	first.stdin.Close()
	if code, said := first.exit(); code != 0 || said != "done\n" {
		t.Errorf("the first machine ended with %d and said %q", code, said)
	}
	late := run(t, env, "sh", "-c", line)
	late.stdin.Close()
	if code, said := late.exit(); code != 0 || said != "" {
		t.Errorf("a machine that started after the job ended with %d and said %q", code, said)
	}
}

// A long job gives way to another between two items, and goes on behind it.
func TestBackfill(t *testing.T) {
	addr, _ := serve(t)
	dir := t.TempDir()
	script(t, "item", `echo "$1"; read -r _; echo "$1" >>"$LOG"`)
	log := filepath.Join(dir, "log")
	start := func(name, items string) *program {
		list := filepath.Join(dir, name)
		if err := os.WriteFile(list, []byte(items), 0o644); err != nil {
			t.Fatal(err)
		}
		return run(t, []string{"HOLDFAST_ADDRS=" + addr, "LOG=" + log}, "backfill/backfill.sh", list, "item")
	}
	long := start("long", "one\ntwo\nthree\n")
	long.await("^one$")
	short := start("short", "other\n")
	long.await("others wait")
	for _, p := range []*program{short, long} {
		p.stdin.Close()
	}
	for _, p := range []*program{short, long} {
		if code, _ := p.exit(); code != 0 {
			t.Errorf("ended with %d", code)
		}
	}
	if done, err := os.ReadFile(log); err != nil || string(done) != "one\nother\ntwo\nthree\n" {
		t.Errorf("done in this order: %q, %v", done, err)
	}
}

func TestPython(t *testing.T) {
	testReport(t, []string{"PYTHONPATH=../clients/python", "PYTHONDONTWRITEBYTECODE=1"}, "python3", "python/report.py")
}

func TestNode(t *testing.T) {
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip(err)
	}
	testReport(t, nil, "node", "node/report.mjs")
	addr, _ := serve(t)
	if code, said := run(t, []string{"HOLDFAST_ADDRS=" + addr}, "node", "node/report.mjs").exit(); code != 0 {
		t.Errorf("with HOLDFAST_ADDRS it ended with %d and said %q", code, said)
	}
}

// testReport: two machines write the report, one after the other.
func testReport(t *testing.T, env []string, language, file string) {
	t.Helper()
	addr, _ := serve(t)
	one, two := run(t, env, language, file, addr), run(t, env, language, file, addr)
	for _, p := range []*program{one, two} {
		if code, said := p.exit(); code != 0 || !strings.HasPrefix(said, "writing the report, with fencing token ") {
			t.Errorf("ended with %d and said %q", code, said)
		}
	}
}

func TestLeader(t *testing.T) {
	addr, _ := serve(t)
	first := run(t, nil, "leader", addr)
	first.await("^leading, with token")
	second := run(t, []string{"HOLDFAST_ADDRS=" + addr}, "leader")
	second.await("^standing for election")
	first.await("^scheduling jobs")
	if err := first.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code, said := first.exit(); code != 0 || !strings.Contains(said, "not leading any more") {
		t.Errorf("the first leader ended with %d", code)
	}
	second.await("^leading, with token")
}

// A worker is paused. When it goes on, the database refuses it.
func TestPostgres(t *testing.T) {
	addr, _ := serve(t)
	env := []string{"DATABASE_URL=" + pgtest.Start(t) + " idle_in_transaction_session_timeout=3000"}
	paused := run(t, env, "postgres", addr)
	paused.await("^wrote an order")
	if err := paused.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	run(t, append(env, "HOLDFAST_ADDRS="+addr), "postgres").await("^wrote an order")
	if err := paused.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if code, said := paused.exit(); code != 1 || !strings.Contains(said, `refused: stale fencing token`) {
		t.Errorf("the paused worker ended with %d and said\n%s", code, said)
	}
}

// However many hosts there are, two are down at a time.
func TestDeploy(t *testing.T) {
	addr, _ := serve(t)
	log := filepath.Join(t.TempDir(), "log")
	script(t, "ssh", `echo down >>"$LOG"; sleep 0.1; echo up >>"$LOG"; [ "$1" != broken ]`)
	env := []string{"HOLDFAST_ADDRS=" + addr, "LOG=" + log}
	one := run(t, env, "deploy/deploy.sh", "a", "b", "c")
	two := run(t, env, "deploy/deploy.sh", "d", "broken", "e")
	if code, _ := one.exit(); code != 0 {
		t.Errorf("ended with %d", code)
	}
	if code, _ := two.exit(); code != 1 {
		t.Errorf("with a host that can't be restarted: ended with %d", code)
	}
	lines, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	down, restarted := 0, 0
	for line := range strings.Lines(string(lines)) {
		if line == "up\n" {
			down--
			continue
		}
		restarted++
		if down++; down > 2 {
			t.Errorf("%d hosts are down at a time", down)
		}
	}
	if restarted != 6 {
		t.Errorf("%d hosts were restarted, not 6", restarted)
	}
}

// The script stands in line for longer than a request is held.
func TestCurl(t *testing.T) {
	_, addr := serve(t)
	server := "http://" + addr
	const key = "a key & more"
	held := call(t, "POST", server+"/v1/acquire", url.Values{"key": {key}})
	env := []string{"HOLDFAST_URL=" + server, "POLL=0.1"}
	waiting := run(t, env, "curl/lock.sh", key, "sh", "-c", "echo token $HOLDFAST_FENCING_TOKEN; exit 7")
	for end := time.Now().Add(patience); ; { // each question is a round trip of its own
		seen := call(t, "GET", server+"/v1/lock", url.Values{"key": {key}})
		if len(seen.Waiters) == 1 && seen.Waiters[0].WaitingFor > 0.5 {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the script does not keep its place in line: %+v", seen)
		}
	}
	call(t, "POST", server+"/v1/release", url.Values{"key": {key}, "token": {held.Token.String()}})
	if code, said := waiting.exit(); code != 7 || !strings.HasPrefix(said, "token ") || said == "token "+held.Token.String()+"\n" {
		t.Errorf("ended with %d and said %q", code, said)
	}
	if seen := call(t, "GET", server+"/v1/lock", url.Values{"key": {key}}); seen.State != "free" {
		t.Errorf("afterwards the key is %s", seen.State)
	}
}

type answer struct {
	Token   json.Number
	State   string
	Waiters []struct {
		WaitingFor float64 `json:"waiting_for"`
	}
}

func call(t *testing.T, method, address string, fields url.Values) (a answer) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address+"?"+fields.Encode(), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK || json.Unmarshal(body, &a) != nil {
		t.Fatalf("%s %s: %s %s %v", method, address, resp.Status, body, err)
	}
	return a
}

// Whoever adds an example tells of it.
func TestIndex(t *testing.T) {
	index, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("*/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if !strings.Contains(string(index), "]("+file+")") {
			t.Errorf("examples/README.md does not link to %s", file)
		}
	}
}
