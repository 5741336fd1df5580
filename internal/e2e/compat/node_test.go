//go:build linux

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

const testTimeout = 30 * time.Second

// node is one server, which can be restarted as either version on the same data directory.
type node struct {
	t                    *testing.T
	nativeAddr, httpAddr string
	authToken            string // auth token sent with every request
	env                  []string
	cmd                  *exec.Cmd
	log                  *strings.Builder // of cmd; read it only after cmd has exited
}

var nodeCounter atomic.Int32

// newNode configures a node on a loopback address that no other test process uses.
func newNode(t *testing.T, env ...string) *node {
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 1+pid>>8%254, pid&0xFF, 1+nodeCounter.Add(1)%254)
	n := &node{t: t, nativeAddr: host + ":17620", httpAddr: host + ":17621"}
	n.env = append(env, "HOLDFAST_NATIVE_ADDR="+n.nativeAddr, "HOLDFAST_HTTP_ADDR="+n.httpAddr, "HOLDFAST_DATA_DIR="+t.TempDir(),
		"HOLDFAST_REATTACH_GRACE=10m")
	return n
}

// start runs version v, with extraEnv for this run only.
func (n *node) start(v version, extraEnv ...string) {
	n.t.Helper()
	var log strings.Builder
	cmd := exec.Command(v.serverPath())
	cmd.Env, cmd.Stderr = slices.Concat(n.env, extraEnv), &log
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.cmd, n.log = cmd, &log
	n.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if n.t.Failed() {
			n.t.Logf("%s at %s:\n%s", v.name, n.httpAddr, &log)
		}
	})
}

func (n *node) stop(sig syscall.Signal) {
	n.t.Helper()
	n.cmd.Process.Signal(sig)
	if err := n.cmd.Wait(); err != nil && sig != syscall.SIGKILL {
		n.t.Fatalf("stop %s: %v", n.httpAddr, err)
	}
}

// awaitFailure waits until the server exits with an error that contains text.
func (n *node) awaitFailure(text string) {
	n.t.Helper()
	cmd := n.cmd
	defer time.AfterFunc(testTimeout, func() { cmd.Process.Kill() }).Stop()
	cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code <= 0 || !strings.Contains(n.log.String(), text) {
		n.t.Fatalf("%s exited with %d; want an error with %q", n.httpAddr, code, text)
	}
}

// request sends an HTTP request and decodes the body into result. It returns the status code, or 0
// if the request or the decoding fails.
func (n *node) request(method, path string, result any) int {
	req, _ := http.NewRequest(method, "http://"+n.httpAddr+path, nil)
	req.Close = true
	if n.authToken != "" {
		req.Header.Set("X-Holdfast-Auth", n.authToken)
	}
	resp, err := (&http.Client{Timeout: testTimeout}).Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if result != nil && json.NewDecoder(resp.Body).Decode(result) != nil {
		return 0
	}
	return resp.StatusCode
}

// awaitOK polls path until the response is 200.
func (n *node) awaitOK(path string) {
	n.t.Helper()
	for end := time.Now().Add(testTimeout); n.request("GET", path, nil) != http.StatusOK; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			n.t.Fatalf("%s%s never returned 200", n.httpAddr, path)
		}
	}
}

// post sends a POST, checks that the status is want, and returns the fencing token in the response,
// if any.
func (n *node) post(want int, format string, args ...any) uint64 {
	n.t.Helper()
	var result struct {
		Token  uint64
		Detail string
	}
	path := fmt.Sprintf(format, args...)
	if got := n.request("POST", path, &result); got != want {
		n.t.Fatalf("POST %s: %d %s, want %d", path, got, result.Detail, want)
	}
	return result.Token
}

// keyState is the part of a key's state that must survive an upgrade.
type keyState struct {
	Mode    string
	Slots   int
	Holders []struct {
		Owner string
		Token uint64
	}
	Waiters []struct {
		Position      int
		Owner, Ticket string
	}
}

// expectedLocks maps keys to their expected state.
type expectedLocks map[string]keyState

var ticketCounter atomic.Int32

// populateLocks adds an exclusive lock, a shared lock and a semaphore, each with three waiters, and a released key.
func (n *node) populateLocks(want expectedLocks, prefix string) {
	n.t.Helper()
	for _, kind := range []struct {
		key, holder, waiter string
		holders             int
	}{{"exclusive", "", "", 1}, {"shared", "&shared=1", "", 2}, {"semaphore", "&slots=2", "&slots=2", 2}} {
		key := prefix + kind.key
		for i := range kind.holders {
			n.post(http.StatusOK, "/v1/acquire?key=%s&lease=3600&owner=holder%d%s", key, i, kind.holder)
		}
		for i := range 3 {
			n.post(http.StatusAccepted, "/v1/acquire?key=%s&poll=0.001&owner=waiter%d&ticket=%032x%s", key, i, ticketCounter.Add(1), kind.waiter)
		}
		if want[key] = n.inspectKey(key); len(want[key].Holders) != kind.holders || len(want[key].Waiters) != 3 {
			n.t.Fatalf("%s was not set up: %+v", key, want[key])
		}
	}
	key := prefix + "released"
	n.post(http.StatusOK, "/v1/release?key=%s&token=%d", key, n.post(http.StatusOK, "/v1/acquire?key=%s", key))
	want[key] = n.inspectKey(key)
}

func (n *node) inspectKey(key string) (s keyState) {
	n.t.Helper()
	if status := n.request("GET", "/v1/lock?key="+key, &s); status != http.StatusOK {
		n.t.Fatalf("inspect %s: status %d", key, status)
	}
	return s
}

func (n *node) expectLocks(want expectedLocks) {
	n.t.Helper()
	for key, state := range want {
		if got := n.inspectKey(key); !reflect.DeepEqual(got, state) {
			n.t.Fatalf("%s:\n got %+v\nwant %+v", key, got, state)
		}
	}
}

// drainQueue releases an exclusive key and expects its waiters to be granted in order, with rising
// tokens.
func (n *node) drainQueue(want expectedLocks, key string) {
	n.t.Helper()
	token := want[key].Holders[0].Token
	for _, w := range want[key].Waiters {
		n.post(http.StatusOK, "/v1/release?key=%s&token=%d", key, token)
		next := n.post(http.StatusOK, "/v1/acquire?key=%s&ticket=%s", key, w.Ticket)
		if next <= token {
			n.t.Fatalf("token %d follows %d", next, token)
		}
		token = next
	}
}
