//go:build linux

package docs

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

const (
	serviceGuide = guidesDir + "/service.md"
	serviceDir   = repoRoot + "/examples/service/"
)

// The examples have tests of their own.
func TestServiceGuideQuotesTheExamples(t *testing.T) {
	indentation := regexp.MustCompile(`(?m)^[ \t]*`)
	files := []string{"billing.py", "fastapi_app.py", "django_app.py"}
	blocks := slices.DeleteFunc(codeBlocks(t, serviceGuide), func(b codeBlock) bool { return b.language == "sh" })
	if len(blocks) != len(files) {
		t.Fatalf("the guide has %d samples, want %d", len(blocks), len(files))
	}
	for i, b := range blocks {
		source := indentation.ReplaceAllString(readFile(t, serviceDir+"python/"+files[i]), "")
		if !strings.Contains(source, indentation.ReplaceAllString(b.text, "")) {
			t.Errorf("the block at line %d is not in %s", b.line, files[i])
		}
	}
}

// followService runs the four services on one cluster, with TLS, auth, forwarding and limits.
func followService(t *testing.T, r *reader) {
	harness.Need(t, "python3", "node", "curl")
	for _, b := range r.blocks {
		r.used[b.line] = b.language != "sh" // TestServiceGuideQuotesTheExamples
	}
	java := harness.JavaCommand(t, "example.Main", serviceDir+"java/src/main/java/example/Billing.java", serviceDir+"java/src/main/java/example/Main.java")
	cd := enterRepository(t, r, "service/ledger")
	enterRepository(t, r, "service/go")
	if out, err := r.shell(cd + "go build -buildvcs=false -o " + shellQuote(r.dir+"/billing") + " ./examples/service/go").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.startCluster("--scope lock,read --prefix customers/", "HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward",
		"HOLDFAST_MAX_KEYS=16", "HOLDFAST_MAX_WAITERS=32", "HOLDFAST_MAX_OWNER_BYTES=64KiB",
		"HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=2000")
	tryService(r, cd)

	f := &fleet{reader: r, ledger: &ledger{t: t, writing: map[string]bool{}, fences: map[string]uint64{}, gates: map[string]chan struct{}{}}}
	server := httptest.NewServer(f.ledger)
	t.Cleanup(server.Close)
	for _, command := range []string{"billing", "python3 -B examples/service/python/main.py", "node examples/service/node/main.mjs", shellCommand(java)} {
		f.services = append(f.services, startService(r, server.URL, cd+"PYTHONPATH=clients/python exec "+command))
	}
	f.loadThroughFailover()
	f.deadlock()
	f.terminate()
}

// tryService runs the guide's commands.
func tryService(r *reader, cd string) {
	ledger := startService(r, "", cd+r.block("service/ledger"))
	billing := startService(r, "http://"+ledger.addr, cd+r.block("service/go"))
	r.start(r.block("curl", "localhost:8080", billing.addr)).expect("200 OK").expect("200 OK").expectExit(0)
	r.start("curl -si -X POST -H 'Fencing-Token: 8' " + ledger.addr + "/invoices/42").expect("412").expect("stale")
}

type service struct {
	*terminal
	addr string
}

func startService(r *reader, ledgerURL, commands string) service {
	addr := harness.ReserveAddr(r.t)
	_, port, _ := net.SplitHostPort(addr)
	return service{r.start(fmt.Sprintf("export PORT=%s LEDGER_URL=%s\n%s", port, ledgerURL, commands)).expect("listening on " + addr), addr}
}

// bill sends a request, which must get the wanted status.
func (s service) bill(customer, requestID string, want int) {
	request, _ := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://"+s.addr+"/bill/"+customer, nil)
	request.Header.Set("X-Request-ID", requestID)
	request.Close = true
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		s.t.Error(err)
		return
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		s.t.Errorf("%s: status %d, want %d", request.URL, response.StatusCode, want)
	}
}

// fleet is the four services and what they share.
type fleet struct {
	*reader
	ledger   *ledger
	services []service
}

// loadThroughFailover keeps every service waiting for every key, so that with one owner label per
// service they would always form a cycle.
func (f *fleet) loadThroughFailover() {
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, stop := context.WithCancel(f.t.Context())
	defer stop()
	responses := make([]atomic.Int64, len(f.services))
	for i, s := range f.services {
		s.bill("no.customer", "", http.StatusNotFound)
		for customer := range 3 {
			callers.Go(func() {
				for ctx.Err() == nil && !f.t.Failed() {
					s.bill(strconv.Itoa(customer), "", http.StatusOK)
					responses[i].Add(1)
				}
			})
		}
	}
	awaitProgress := func() {
		for i := range responses {
			before := responses[i].Load()
			harness.Poll(f.t, "responses", func() bool { return responses[i].Load() >= before+15 })
		}
	}
	awaitProgress()
	f.killActiveNode()
	awaitProgress()
	stop()
	callers.Wait()
	f.expectDeadlocks(0)
}

// deadlock lets each service hold a key and wait for its partner's, twice. On the keys "slow", those
// are unrelated requests. On the keys "stuck", the holder's own request has called the partner.
func (f *fleet) deadlock() {
	var holders, waiters sync.WaitGroup
	defer holders.Wait()
	gate := make(chan struct{})
	defer close(gate)
	for i, s := range f.services {
		f.hold(&holders, s, fmt.Sprint("slow-", i), gate)
		f.hold(&holders, s, fmt.Sprint("stuck-", i), gate)
	}
	for i, s := range f.services {
		partner := i ^ 1
		waiters.Go(func() { s.bill(fmt.Sprint("slow-", partner), "", http.StatusConflict) })
		waiters.Go(func() {
			f.services[partner].bill(fmt.Sprint("stuck-", partner), fmt.Sprint("request-stuck-", i), http.StatusConflict)
		})
	}
	waiters.Wait()
	f.expectDeadlocks(len(f.services) / 2)
}

// expectDeadlocks checks all that the nodes have reported so far.
func (f *fleet) expectDeadlocks(want int) {
	f.t.Helper()
	var reports []string
	for _, n := range f.nodes {
		reports = append(reports, regexp.MustCompile(`suspected deadlock.*`).FindAllString(n.Log.Text(), -1)...)
	}
	for _, report := range reports {
		if !strings.Contains(report, "request-stuck-") {
			f.t.Errorf("a false alarm: %s", report)
		}
	}
	if len(reports) < want {
		f.t.Errorf("want %d deadlocks, got %q", want, reports)
	}
}

// terminate checks that SIGTERM lets a request finish and release its lock.
func (f *fleet) terminate() {
	for i, s := range f.services {
		customer := fmt.Sprint("last-", i)
		func() {
			var request sync.WaitGroup
			defer request.Wait()
			gate := make(chan struct{})
			defer close(gate)
			f.hold(&request, s, customer, gate)
			s.Signal(syscall.SIGTERM)
			s.expect("stopping")
		}()
		s.Wait()
		f.start("holdfast acquire --try --lease=30s customers/" + customer).expectExit(0)
	}
}

// hold starts a request, and returns once it is at the ledger. It stays there until gate is closed.
func (f *fleet) hold(requests *sync.WaitGroup, s service, customer string, gate chan struct{}) {
	l := f.ledger
	l.mu.Lock()
	l.gates[customer] = gate
	l.mu.Unlock()
	requests.Go(func() { s.bill(customer, "request-"+customer, http.StatusOK) })
	harness.Poll(f.t, "an invoice for "+customer, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.writing[customer]
	})
}

// ledger fails the test if two invoices of a customer overlap, or a fencing token does not rise.
type ledger struct {
	t *testing.T

	mu      sync.Mutex // guards the maps, whose keys are customers
	writing map[string]bool
	fences  map[string]uint64
	gates   map[string]chan struct{}
}

func (l *ledger) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	customer := path.Base(r.URL.Path)
	token, _ := strconv.ParseUint(r.Header.Get("Fencing-Token"), 10, 64)
	l.mu.Lock()
	if l.writing[customer] || token <= l.fences[customer] {
		l.t.Errorf("customer %s: token %d after %d, overlap: %t", customer, token, l.fences[customer], l.writing[customer])
	}
	l.writing[customer], l.fences[customer] = true, token
	gate := l.gates[customer]
	l.mu.Unlock()

	time.Sleep(10 * time.Millisecond) // the work
	if gate != nil {
		<-gate
	}
	l.mu.Lock()
	l.writing[customer] = false
	l.mu.Unlock()
}
