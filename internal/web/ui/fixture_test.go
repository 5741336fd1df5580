package ui_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

// hostileKeys are valid keys that must be displayed as plain text.
var hostileKeys = []string{
	`<script>document.title="broken"</script>`,
	`"><img src=x onerror=document.title='broken'>`,
	`javascript:document.title='broken'`,
	`../../etc/passwd?a=b&c=d#e%2f`,
	"right\u202eto left",
	"zero\u200bwidth and nbsp\u00a0",
	"{{.}} ${x} {x} `x`",
	"ключ/钥匙/🔑",
	" blanks  at both ends ",
}

// fixture is a node, its HTTP server, and two sessions that hold and wait for locks.
type fixture struct {
	node            *node.Node
	handler         http.Handler // the server's handler, without the outage and WebSocket wrappers
	url             string
	tokensByKey     map[string]locks.Token
	holderSession   *node.Session
	waiterSession   *node.Session
	blockWebSockets bool // /v1/ws responds 404; set it before opening a page

	writeGate sync.RWMutex // while it is locked, the server sends nothing

	mu          sync.Mutex // guards the fields below
	unreachable bool
	outageCtx   context.Context // cancelled when an outage starts, to end requests in flight
	startOutage context.CancelFunc
}

// setUnreachable starts or ends a simulated outage of the node.
func (s *fixture) setUnreachable(unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreachable = unreachable
	if unreachable && s.startOutage != nil {
		s.startOutage()
		s.outageCtx = nil
	}
}

// withOutages responds 503 during an outage, and cancels requests in flight when one starts.
func (s *fixture) withOutages(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		if s.outageCtx == nil {
			s.outageCtx, s.startOutage = context.WithCancel(context.Background())
		}
		unreachable, gone := s.unreachable, s.outageCtx
		s.mu.Unlock()
		if unreachable {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(gone, cancel)()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// tokenSink is a node.Sink that stores each grant's fencing token by key. Tests read them between
// calls to Session.Do.
type tokenSink struct {
	tokens map[string]locks.Token
	report node.ClientReport
}

func (s tokenSink) Report() node.ClientReport { return s.report }

func (s tokenSink) Push(r *locks.Reply) {
	if s.tokens != nil && r.Code == locks.Granted {
		s.tokens[string(r.Key)] = r.Token
	}
}

// newFixture starts a node and its server. change, if not nil, adjusts the configuration.
func newFixture(t testing.TB, change func(*web.Config)) *fixture {
	t.Helper()
	tc := locks.DefaultConfig()
	n, err := node.New(node.Config{
		Name: "n1", Version: "v0.2.0", Native: "10.0.0.1:7620", HTTP: []string{"http://10.0.0.1:7621"}, Table: tc, HistoryBytes: 1 << 20,
		LongWaitPrefixes: []string{"election/"},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { n.Run(ctx); close(ended) }()
	cfg := web.Config{Node: n, UI: ui.Config{Mode: ui.Full, Limits: tc, MaxConnections: 50_000, Settings: fakeSettings}}
	if change != nil {
		change(&cfg)
	}
	server, err := web.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s := &fixture{node: n, handler: server.Handler(), tokensByKey: map[string]locks.Token{}}
	port := httptest.NewUnstartedServer(s.withOutages(s.withWebSocketBlock(server.Handler())))
	port.Listener = gatedListener{port.Listener, &s.writeGate}
	port.Start()
	s.url = port.URL
	t.Cleanup(func() { port.Close(); cancel(); <-ended })
	s.holderSession = n.Open(locks.Origin{Owner: "build-7.example/412", Remote: "10.0.3.17:50122", Transport: "native", Identity: ""}, tokenSink{s.tokensByKey, node.ClientReport{Software: "holdfast-go/0.1"}})
	s.waiterSession = n.Open(locks.Origin{Owner: "cron@db-2", Remote: "10.0.3.40:41200", Transport: "http"}, tokenSink{report: node.ClientReport{Software: "curl/8.14.1", Pending: 15, Buffered: 1834}})
	return s
}

var fakeSettings = []ui.Setting{
	{Name: "HOLDFAST_NATIVE_ADDR", Value: "10.0.0.1:7620", Source: "environment"},
	{Name: "HOLDFAST_MAX_KEYS", Value: "10000000", Source: "default"},
	{Name: "HOLDFAST_AUTH_TOKEN", Value: "********", Source: "file /run/secrets/holdfast"},
}

// hold acquires key on holderSession.
func (s *fixture) hold(key string, lease time.Duration) {
	s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Lease: lease}})
}

// addWaiters queues n waiters for key.
func (s *fixture) addWaiters(key string, n int, wait time.Duration) {
	for i := range n {
		c := locks.Command{Op: locks.OpAcquire, Key: []byte(key), Lease: time.Minute, Wait: wait, Ref: uint64(i), Flags: locks.Retry}
		copy(c.Ticket[:], fmt.Sprintf("%016d", i+1))
		c.Origin = &locks.Origin{Owner: fmt.Sprintf("worker-%d", i+1), Remote: fmt.Sprintf("10.0.4.%d:40000", i+1), Transport: "native"}
		s.waiterSession.Do([]locks.Command{c})
	}
}

// populate adds the locks and waiters of a busy node.
func (s *fixture) populate() {
	for i := range 70 {
		s.hold(fmt.Sprintf("deploy/service-%02d", i), time.Duration(i+1)*time.Minute)
	}
	for _, key := range hostileKeys {
		s.hold(key, 20*time.Minute)
	}
	s.hold("nightly/report", 30*time.Second)
	s.addWaiters("nightly/report", 12, 5*time.Minute)
	s.addWaiters("deploy/service-03", 3, 0)
	for range 3 {
		s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("gpu/pool"), Slots: 4, Lease: 10 * time.Minute}})
	}
}

// withWebSocketBlock hides /v1/ws if blockWebSockets is set, like a proxy without WebSocket
// support.
func (s *fixture) withWebSocketBlock(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/ws" && s.blockWebSockets {
			http.NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// fakeSamples returns ten minutes of samples of a busy node, including a role change.
func fakeSamples() []node.Sample {
	const change = 150 // the sample at which the standby becomes active
	all := make([]node.Sample, 600)
	begin := time.Now().Add(-10 * time.Minute)
	rnd := rand.New(rand.NewPCG(1, 1))
	load, held, waiting := 1200.0, 420.0, 40.0
	for i := range all {
		s := &all[i]
		load += 30*rnd.NormFloat64() + (1250-load)/40
		held += 3*rnd.NormFloat64() + (load/3-held)/30
		waiting = max(waiting+4*rnd.NormFloat64()+(load/20-waiting)/12, 0)
		s.At, s.Role, s.Held, s.Waiting = begin.Add(time.Duration(i)*time.Second), node.Standby, int(held), int(waiting)
		if i < change {
			continue
		}
		s.Role = node.Active
		s.Grants, s.Releases = uint32(load+25*rnd.NormFloat64()), uint32(load+25*rnd.NormFloat64())
		s.WaitP50 = time.Duration((2 + waiting/20) * float64(time.Millisecond))
		s.WaitP99 = time.Duration((12 + waiting/3 + 2*math.Abs(rnd.NormFloat64())) * float64(time.Millisecond))
		s.Lag = time.Duration((0.4 + 0.25*math.Abs(rnd.NormFloat64())) * float64(time.Millisecond))
	}
	return all
}

// fakeMembers returns a cluster of three nodes, one of them unreachable.
func fakeMembers() []node.Member {
	now := time.Now()
	return []node.Member{
		{Rank: 0, Name: "n1", Self: true, Alive: true, Role: node.Active, Version: "v0.2.0", Native: "10.0.0.1:7620", HTTP: []string{"http://10.0.0.1:7621"},
			Epoch: 231472837469184, Seq: 48122, Synced: true, Since: now.Add(-7*time.Minute - 30*time.Second), Reason: "failback"},
		{Rank: 1, Name: "n2", Alive: true, Role: node.Standby, Version: "v0.2.0", Native: "10.0.0.2:7620", HTTP: []string{"http://10.0.0.2:7621"},
			Epoch: 231472837469184, Seq: 48120, Synced: true, Behind: 2, Lag: 1300 * time.Microsecond},
		{Rank: 2, Name: "n3", Role: node.Standby, Version: "v0.1.9", Native: "10.0.0.3:7620", HTTP: []string{"http://10.0.0.3:7621"},
			Epoch: 231472837469184, Seq: 31007},
	}
}

// fakeEvents returns events of every severity, including an operator action, filtered by f.
func fakeEvents(f ui.EventFilter, limit int) []ui.Event {
	now := time.Now()
	all := []ui.Event{
		{Seq: 91, At: now.Add(-8 * time.Second), Kind: "expired", Severity: ui.Warning, Key: "deploy/service-31", Owner: "build-7.example/412", Token: 3703565396, Text: "lease expired"},
		{Seq: 90, At: now.Add(-40 * time.Second), Kind: "operator", Severity: ui.Warning, Key: hostileKeys[0], Owner: "cron@db-2", Token: 3703565388, Text: "forced release",
			Identity: "olga", Remote: "10.0.9.4:61022", Reason: "holder crashed, see incident 4711", Result: "done"},
		{Seq: 88, At: now.Add(-3 * time.Minute), Kind: "timeout", Key: "nightly/report", Owner: "worker-5", Text: "stopped waiting after 5 min", Gap: 1},
		{Seq: 87, At: now.Add(-7 * time.Minute), Kind: "role", Severity: ui.Warning, Text: "standby became active: failback"},
		{Seq: 80, At: now.Add(-12 * time.Minute), Kind: "peer", Severity: ui.Alarm, Text: "n3 is unreachable"},
	}
	var fit []ui.Event
	for _, e := range all {
		if (f.Kind == "" || f.Kind == e.Kind) && (f.Key == "" || f.Key == e.Key) && len(fit) < limit {
			fit = append(fit, e)
		}
	}
	return fit
}

// withFakeData configures the dashboard with fake samples, members and events.
func withFakeData(c *web.Config) {
	c.UI.Samples, c.UI.Members, c.UI.Events, c.UI.Replication = fakeSamples, fakeMembers, fakeEvents, "async"
}

func tokenOf(s *fixture, key string) string {
	return strconv.FormatUint(uint64(s.tokensByKey[key]), 10)
}

func otherNodeURL(*http.Request) string { return "http://10.0.0.2:7621" }
