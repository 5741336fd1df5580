package web

import (
	"context"
	"flag"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/webtest"
)

var rewriteGolden = flag.Bool("rewrite", false, "write what the scripts in testdata got as what they want")

var openAPIContract *webtest.Contract

func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	if openAPIContract, err = webtest.Load(OpenAPI); err != nil {
		os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(1)
	}
	goleak.VerifyTestMain(m)
}

// tokenClockStart is time zero of the fencing token clock. In a synctest bubble set to this time,
// tokens are small and the same in every run.
var tokenClockStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// advanceToTokenClock advances a synctest bubble's clock, which starts in 2000, to tokenClockStart.
func advanceToTokenClock() { time.Sleep(time.Until(tokenClockStart)) }

// newServer returns a Server that is not listening. Unless cfg has a node, it starts one, with
// table adjusting its configuration.
func newServer(t testing.TB, cfg Config, table func(*locks.Config)) *Server {
	t.Helper()
	if cfg.Node == nil {
		cfg.Node = newNode(t, nil, table)
	}
	if cfg.ServeNative == nil {
		cfg.ServeNative = func(nc net.Conn) { nc.Close() }
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// newNode runs a standalone node until the test ends.
func newNode(t testing.TB, log *slog.Logger, table func(*locks.Config)) *node.Node {
	t.Helper()
	tc := locks.DefaultConfig()
	if table != nil {
		table(&tc)
	}
	n, err := node.New(node.Config{
		Name: "n1", Version: "v0.0.0-test", Native: "127.0.0.1:7620", HTTP: []string{"http://127.0.0.1:7621"}, Table: tc, HistoryBytes: 1 << 20, Log: log,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { n.Run(ctx); close(done) }()
	t.Cleanup(func() { cancel(); <-done })
	return n
}

// guardWithTokens returns a guard that accepts the given auth tokens, keyed by their secrets.
func guardWithTokens(tokens map[string]auth.Token) *auth.Guard {
	var list []auth.Token
	for secret, t := range tokens {
		t.Hash = auth.HashOf([]byte(secret))
		list = append(list, t)
	}
	return auth.NewGuard(list)
}

// parseScriptConfig builds the server and table configuration from the words of a script's config
// line.
func parseScriptConfig(t testing.TB, words []string, log *slog.Logger) (Config, func(*locks.Config)) {
	cfg := Config{Log: log}
	table := func(*locks.Config) {}
	for _, w := range words {
		name, val, _ := strings.Cut(w, "=")
		switch name {
		case "auth":
			cfg.Auth = guardWithTokens(map[string]auth.Token{
				"s3cret-a": {Name: "alice", Rights: auth.Rights{Scope: auth.Lock | auth.Read}},
				"s3cret-b": {Name: "bob", Rights: auth.Rights{Scope: auth.Lock | auth.Read}},
				"s3cret-t": {Name: "tenant", Rights: auth.Rights{Scope: auth.Read, Prefixes: []string{"t/"}}},
				"s3cret-o": {Name: "olga", Rights: auth.Rights{Scope: auth.Operate}},
			})
		case "hosts":
			cfg.Hosts = strings.Split(val, ",")
		case "allowed":
			cfg.AllowedHosts = strings.Split(val, ",")
		case "origins":
			cfg.TrustedOrigins = strings.Split(val, ",")
		case "proxies":
			for p := range strings.SplitSeq(val, ",") {
				cfg.TrustedProxies = append(cfg.TrustedProxies, netip.MustParsePrefix(p))
			}
		case "secret": // the cluster secret
			cfg.Secrets = func() []string { return []string{val} }
		case "tiny": // very low table limits, so that a script can reach them
			table = func(c *locks.Config) { c.MaxKeys, c.MaxWaiters, c.MaxKeyBytes = 2, 1, 40 }
		case "debug": // handled by newScriptRunner
		default:
			t.Fatalf("config: unknown word %q", w)
		}
	}
	return cfg, table
}
