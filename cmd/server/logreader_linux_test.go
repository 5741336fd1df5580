package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// pipedDaemon is a node whose log goes to a pipe, which the test reads only on request.
type pipedDaemon struct {
	*testDaemon
	pipe *os.File
}

func startPiped(t *testing.T, vars ...string) *pipedDaemon {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	defer w.Close()
	cmd := exec.Command(harness.Holdfastd.Path())
	cmd.Env = daemonEnv(vars...)
	p := harness.StartWith(t, cmd, func(cmd *exec.Cmd) error {
		cmd.Stderr = w
		return cmd.Start()
	})
	r.SetReadDeadline(time.Now().Add(harness.Timeout))
	for buf := make([]byte, 4096); !strings.Contains(p.Log.Text(), `"msg":"started"`); {
		n, err := r.Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		p.Log.Write(buf[:n])
	}
	r.SetReadDeadline(time.Time{})
	d := &testDaemon{log: p.Log, process: p}
	d.nativeAddr, d.httpAddr = harness.AwaitListening(t, p.Log)
	return &pipedDaemon{d, r}
}

// resume reads the log until the node exits. The channel is closed then.
func (d *pipedDaemon) resume() (*harness.Log, <-chan struct{}) {
	log, done := harness.NewLog(), make(chan struct{})
	go func() {
		defer close(done)
		io.Copy(log, d.pipe)
	}()
	return log, done
}

// forceReleases takes and forces n locks, whose keys are long enough for 40 to fill a pipe.
func (d *testDaemon) forceReleases(t *testing.T, n int, header ...string) {
	t.Helper()
	for i := range n {
		key := fmt.Sprint(strings.Repeat("k", 1000), i)
		var grant struct{ Token uint64 }
		_, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key="+key, header...)
		json.Unmarshal([]byte(body), &grant)
		status, body := httpRequest(t, "POST", fmt.Sprintf("http://%s/v1/admin/force-release?key=%s&token=%d&reason=incident", d.httpAddr, key, grant.Token), header...)
		if status != http.StatusOK {
			t.Fatalf("force-release: %d %s", status, body)
		}
	}
}

func countEvents(log *harness.Log, event string) int {
	return len(log.LinesSince(0, func(l harness.Line) bool { return l.Field("event") == event }))
}

func TestNodeOutlivesItsLogReader(t *testing.T) {
	t.Parallel()
	d := startPiped(t, "HOLDFAST_AUDIT_PREFIXES=*")
	d.pipe.Close()
	d.forceReleases(t, 3)
	harness.Poll(t, "the dropped audit lines to be counted", func() bool {
		_, metrics := httpRequest(t, "GET", "http://"+d.httpAddr+"/metrics")
		return strings.Contains(metrics, "\nholdfast_audit_dropped_total 3\n")
	})
	d.process.Cmd.Process.Signal(syscall.SIGTERM)
	if code := d.waitForExit(t); code != exitOK {
		t.Errorf("exit code %d", code)
	}
}

func TestAuditLinesAndActionsSurviveAPause(t *testing.T) {
	t.Parallel()
	const actions = 40
	for name, stopFirst := range map[string]bool{"while serving": false, "during the shutdown": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startPiped(t, "HOLDFAST_AUDIT_PREFIXES=*")
			d.forceReleases(t, actions)
			if stopFirst {
				d.process.Cmd.Process.Signal(syscall.SIGTERM)
				harness.Poll(t, "the port to close", func() bool {
					_, _, err := tryHTTPRequest(t, "GET", "http://"+d.httpAddr+"/livez")
					return err != nil
				})
			}
			log, _ := d.resume()
			harness.Poll(t, "every line", func() bool { return countEvents(log, "audit") == actions && countEvents(log, "operator") == actions })
		})
	}
}

// The shutdown succeeds whether its timeout is long or shorter than the usual wait for the reader.
func TestStalledReaderDoesNotHoldUpTheShutdown(t *testing.T) {
	t.Parallel()
	for _, timeout := range []string{"1h", "2s"} {
		t.Run(timeout, func(t *testing.T) {
			t.Parallel()
			d := startPiped(t, "HOLDFAST_AUDIT_PREFIXES=*", "HOLDFAST_STOP_TIMEOUT="+timeout)
			d.forceReleases(t, 30)
			d.process.Cmd.Process.Signal(syscall.SIGTERM)
			if code := d.waitForExit(t); code != exitOK {
				t.Errorf("exit code %d", code)
			}
		})
	}
}

// Queued operator actions get their time even if no audit line waits beside them.
func TestShutdownWaitsForQueuedActions(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	d := startPiped(t, "HOLDFAST_STOP_TIMEOUT=1h")
	d.forceReleases(t, 60)
	began := time.Now()
	d.process.Cmd.Process.Signal(syscall.SIGTERM)
	if code := d.waitForExit(t); code != exitOK || time.Since(began) < 2*time.Second {
		t.Errorf("exit code %d after %v", code, time.Since(began))
	}
}

func TestEveryOperatorActionIsLogged(t *testing.T) {
	t.Parallel()
	const token, actions = "correct-horse-battery", 40
	d := startPiped(t, "HOLDFAST_AUTH_TOKEN="+token)
	log, exited := d.resume()
	for range actions {
		httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/admin/force-release?key=k&token=1&reason=guess", "X-Holdfast-Auth: wrong")
	}
	d.forceReleases(t, actions, "X-Holdfast-Auth: "+token)
	d.process.Cmd.Process.Signal(syscall.SIGTERM)
	<-exited
	named := log.LinesSince(0, func(l harness.Line) bool {
		return l.Field("event") == "operator" && l.Field("identity") != "" && l.Field("reason") == "incident"
	})
	if len(named) != actions || countEvents(log, "operator") != actions {
		t.Errorf("%d of %d actions are logged with identity and reason, in %d lines", len(named), actions, countEvents(log, "operator"))
	}
	if refused := countEvents(log, "auth"); refused == 0 || refused >= actions {
		t.Errorf("%d lines about %d failed authentications", refused, actions)
	}
}

func TestOperatorActionsIgnoreTheLogLevel(t *testing.T) {
	t.Parallel()
	addr := harness.ReserveAddr(t)
	d := launchProcess(t, "HOLDFAST_LOG_LEVEL=error", "HOLDFAST_HTTP_ADDR="+addr)
	harness.Poll(t, "the node to serve", func() bool {
		status, _, _ := tryHTTPRequest(t, "GET", "http://"+addr+"/readyz")
		return status == http.StatusOK
	})
	for action, query := range map[string]string{
		"force-release": "key=k&token=1&reason=incident", "remove-waiter": "key=k&ticket=" + strings.Repeat("1", 32) + "&reason=incident",
		"handoff": "", "remove-member": "name=n2",
	} {
		httpRequest(t, "POST", "http://"+addr+"/v1/admin/"+action+"?"+query)
		d.awaitLog(t, "operator: "+action)
	}
}
