// Package e2e tests Holdfast end to end: complete servers over real sockets, on all transports.
package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"holdfast/internal/test/harness"
	"holdfast/internal/web"
	"holdfast/internal/web/webtest"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *attackName != "" { // the attacker process needs no server binary
		goleak.VerifyTestMain(m)
		return
	}
	if *strictTiming {
		os.Setenv(harness.AloneEnv, "1")
	}
	goleak.VerifyTestMain(harness.WithPrograms(m, harness.Holdfast, harness.Holdfastd))
}

// daemon is a running holdfastd.
type daemon struct {
	*harness.Process
	t              testing.TB
	nativeAddr     string // address of the TCP port
	baseURL        string // base URL of the HTTP port
	httpClient     *http.Client
	plainTransport *http.Transport // validates nothing
}

// loadContract is cached, because loading the OpenAPI document takes longer than most tests.
var loadContract = sync.OnceValues(func() (*webtest.Contract, error) { return webtest.Load(web.OpenAPI) })

// startDaemon runs holdfastd on free ports until the test ends. Its HTTP client validates every
// response against the OpenAPI document.
func startDaemon(t testing.TB, env ...string) *daemon {
	t.Helper()
	contract, err := loadContract()
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	s := harness.StartServer(t, harness.Holdfastd, env...)
	return &daemon{
		Process: s.Process, t: t, nativeAddr: s.NativeAddr, baseURL: "http://" + s.HTTPAddr, plainTransport: transport,
		httpClient: &http.Client{Transport: contract.Transport(t, transport), Timeout: 2 * harness.Timeout},
	}
}

// residentKB returns the server's resident set size.
func (d *daemon) residentKB() int {
	d.t.Helper()
	harness.NeedLinux(d.t, "/proc")
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.Cmd.Process.Pid))
	if err != nil {
		d.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	var kb int
	fmt.Sscan(rest, &kb)
	return kb
}

// httpResponse is a decoded HTTP response. It has the fields of all response bodies that the tests
// use.
type httpResponse struct {
	Code   int    `json:"-"`
	Body   string `json:"-"`
	Status any    `json:"status"`
	Error  string `json:"code"`
	Detail string `json:"detail"`
	Reason string `json:"reason"`
	Token  uint64 `json:"token"`
	Ticket string `json:"ticket"`
	State  string `json:"state"`
	Key    string `json:"key"`

	Holders []struct {
		Token uint64  `json:"token"`
		Lease float64 `json:"lease"`
	} `json:"holders"`
	WaitersTotal int `json:"waiters_total"`
	Keys         int `json:"keys"`
	Waiters      any `json:"waiters"`
}

// post sends a form made of alternating names and values.
func (d *daemon) post(path string, nameValue ...string) httpResponse {
	d.t.Helper()
	form := url.Values{}
	for i := 0; i < len(nameValue); i += 2 {
		form.Add(nameValue[i], nameValue[i+1])
	}
	r, err := d.httpClient.PostForm(d.baseURL+path, form)
	return d.decodeResponse(r, err)
}

func (d *daemon) get(path string, nameValue ...string) httpResponse {
	d.t.Helper()
	q := url.Values{}
	for i := 0; i < len(nameValue); i += 2 {
		q.Add(nameValue[i], nameValue[i+1])
	}
	r, err := d.httpClient.Get(d.baseURL + path + "?" + q.Encode())
	return d.decodeResponse(r, err)
}

func (d *daemon) decodeResponse(r *http.Response, err error) httpResponse {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		d.t.Fatal(err)
	}
	a := httpResponse{Code: r.StatusCode, Body: string(body)}
	if err := json.Unmarshal(body, &a); err != nil {
		d.t.Fatalf("%d %s: %v", r.StatusCode, body, err)
	}
	return a
}

// awaitWaiters blocks until key has exactly n waiters.
func (d *daemon) awaitWaiters(key string, n int) {
	d.t.Helper()
	harness.Poll(d.t, fmt.Sprintf("%d waiters of %q", n, key), func() bool {
		return d.get("/v1/lock", "key", key, "waiters", "1").WaitersTotal == n
	})
}
