package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/parse"
	"holdfast/internal/clientside/connenv"
	"holdfast/wire"
)

// Option configures a Client.
type Option func(*config)

// Dialer opens a connection, as net.Dialer.DialContext does; network is "tcp".
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// Follow selects which addresses a client dials besides the configured ones.
type Follow uint8

const (
	// FollowAny dials any address that a node names, in a redirect or as a member of
	// the cluster (the default).
	FollowAny Follow = iota
	// FollowConfigured dials only configured addresses.
	FollowConfigured
	// FollowUnlessTunnelled is like FollowAny, but dials a loopback address only once it has reached a
	// node at that node's own port. Through an SSH tunnel, such an address may belong to another program.
	FollowUnlessTunnelled
)

// maxAuthBytes keeps a hello with the longest owner well within one frame.
const maxAuthBytes = 4096

// config holds the arguments of New. Durations are positive after validate.
type config struct {
	addrs []string // host:port, in the order given

	owner     string        // ≤ wire.MaxOwnerBytes
	authToken func() string // its result is never logged
	tls       connenv.TLS
	tlsOff    string // how the user would turn TLS off
	dial      Dialer
	lookup    func(ctx context.Context, network, host string) ([]netip.Addr, error) // nil: dial resolves names
	follow    Follow

	reconnectEvery  time.Duration // delay between connection attempts
	releaseRetryFor time.Duration // how long a release is retried
	retryEvery      time.Duration
	pingEvery       time.Duration // idle time before a ping
	pingTimeout     time.Duration // how long a ping may be unanswered
	patient         bool

	log     *slog.Logger
	hasLog  bool        // log came from WithLogger
	observe func(Event) // nil = none
}

func defaultConfig() config {
	return config{
		owner:           defaultOwner(),
		authToken:       func() string { return "" },
		tlsOff:          connenv.AllowByOption,
		dial:            new(net.Dialer).DialContext,
		lookup:          net.DefaultResolver.LookupNetIP,
		reconnectEvery:  3 * time.Second,
		releaseRetryFor: 5 * time.Second,
		retryEvery:      200 * time.Millisecond,
		pingEvery:       5 * time.Second,
		pingTimeout:     3 * time.Second,
		log:             slog.New(slog.DiscardHandler),
	}
}

// defaultOwner returns host/process:pid, with invalid characters replaced and cut to the protocol's
// limit.
func defaultOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	pid := ":" + strconv.Itoa(os.Getpid())
	return cleanOwner(host+"/"+filepath.Base(os.Args[0]), wire.MaxOwnerBytes-len(pid)) + pid
}

// cleanOwner turns text into a valid owner label of at most maxBytes.
func cleanOwner(text string, maxBytes int) string {
	replaceControl := func(r rune) rune {
		if r < ' ' || r == 0x7F {
			return '_'
		}
		return r
	}
	owner := strings.Map(replaceControl, strings.ToValidUTF8(text, "_"))
	if len(owner) > maxBytes {
		return strings.ToValidUTF8(owner[:maxBytes], "") // the cut may split a character
	}
	return owner
}

// WithOwner sets the label shown with this client's locks: at most 255 bytes of UTF-8
// without control characters. Default: host/process:pid.
func WithOwner(owner string) Option { return func(c *config) { c.owner = owner } }

// WithAuthToken sets the auth token that the nodes require, at most 4,096 bytes. Default: none.
func WithAuthToken(token string) Option { return WithAuthTokenFunc(func() string { return token }) }

// WithAuthTokenFunc is WithAuthToken for a token that can be rotated. The client calls token in
// New, for each connection attempt, and when a node refuses a connection or a request. If the token
// has changed by then, the client reconnects and repeats its pending requests. token is called
// concurrently, and must return quickly.
func WithAuthTokenFunc(token func() string) Option { return func(c *config) { c.authToken = token } }

// WithTLS enables TLS for every address. An empty ServerName is taken from the address. The default,
// also for nil, is TLS with the system's CAs if there is an auth token and the address is not loopback,
// and otherwise plain TCP.
func WithTLS(cfg *tls.Config) Option { return func(c *config) { c.tls = connenv.TLS{Config: cfg} } }

// WithoutTLS selects plain TCP for every address, and so sends the auth token in clear text.
func WithoutTLS() Option { return func(c *config) { c.tls = connenv.TLS{Off: true} } }

// WithDialer replaces how connections are opened, before TLS. The dialer must honour
// its context. It also resolves names, so the client no longer connects to each
// address of a name. With a dialer, an address may also be a URL, which is passed to it
// unchanged; TLS for such an address is up to the dialer.
func WithDialer(dial Dialer) Option { return func(c *config) { c.dial, c.lookup = dial, nil } }

// WithReconnect sets the interval between attempts to restore a lost connection, with ±20 %
// jitter. The first attempt comes after a random delay of up to half the interval. A release or
// extension does not wait for it: see WithReleaseRetry. Default: 3 s.
func WithReconnect(every time.Duration) Option { return func(c *config) { c.reconnectEvery = every } }

// WithReleaseRetry sets for how long, and how often, a release is retried
// while its outcome is unknown. While a release or extension waits for a connection,
// the client dials at that interval, and once a second beside an attempt that hangs.
// Default: 5 s, every 200 ms.
func WithReleaseRetry(total, every time.Duration) Option {
	return func(c *config) { c.releaseRetryFor, c.retryEvery = total, every }
}

// WithPing sets how long a connection may be idle before it is pinged, and how long
// the response may take. During an acquire it is pinged at least once a second, so
// that a waiter reaches the next active node in time to keep its queue position. On
// Linux the sum is also the TCP user timeout. Default: 5 s and 3 s.
func WithPing(every, timeout time.Duration) Option {
	return func(c *config) { c.pingEvery, c.pingTimeout = every, timeout }
}

// WithLogger logs connections, changes of the active node, lost locks, failed releases, and outages
// through which a call keeps waiting. By default only the last three are logged, to slog.Default.
func WithLogger(log *slog.Logger) Option {
	return func(c *config) { c.log, c.hasLog = log, log != nil }
}

// logOrDefault returns the logger for what must be reported even without WithLogger.
func (c *config) logOrDefault() *slog.Logger {
	if c.hasLog {
		return c.log
	}
	return slog.Default()
}

// WithObserver calls observe for every change of state; see Event. It is called from the client's
// goroutines and from those of its callers, sometimes concurrently. It must return quickly, and
// must neither panic nor call the Client.
func WithObserver(observe func(Event)) Option { return func(c *config) { c.observe = observe } }

// WithFollow selects which addresses the client dials besides the configured ones.
// Default: FollowAny.
func WithFollow(f Follow) Option { return func(c *config) { c.follow = f } }

// WithPatience makes an acquire that has neither a deadline nor WithWait keep trying
// while no node is reachable, instead of returning ErrNoActive. By default it does so only once it
// has reached a queue.
func WithPatience() Option { return func(c *config) { c.patient = true } }

// validate returns all configuration errors, joined.
func (c *config) validate() error {
	problems := c.addressProblems()
	if c.lookup != nil && slices.ContainsFunc(c.addrs, hasLogin) { // a dialer may have its own syntax
		// In place of the other problems, which would quote the login.
		problems = []error{fmt.Errorf("an address %w: write it as host:port, and use WithAuthToken", parse.ErrLogin)}
	}
	bad := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }

	hello := wire.Request{Op: wire.OpHello, Version: wire.Version, Owner: []byte(c.owner), Software: []byte(softwareName)}
	if err := hello.Check(); err != nil {
		bad("WithOwner: %w", err)
	}
	if c.authToken == nil {
		bad("WithAuthTokenFunc: nil; leave the option out for no token")
	} else if size := len(c.authToken()); size > maxAuthBytes {
		bad("WithAuthToken: %d bytes; must be at most %d", size, maxAuthBytes)
	}
	if c.dial == nil {
		bad("WithDialer: nil; leave the option out for TCP")
	}
	if c.log == nil {
		bad("WithLogger: nil; leave the option out for no log")
	}
	if c.follow > FollowUnlessTunnelled {
		bad("WithFollow: %d; must be FollowAny, FollowConfigured or FollowUnlessTunnelled", c.follow)
	}
	for _, d := range [...]struct {
		name string
		d    time.Duration
	}{
		{"WithReconnect", c.reconnectEvery},
		{"WithReleaseRetry: total", c.releaseRetryFor}, {"WithReleaseRetry: every", c.retryEvery},
		{"WithPing: every", c.pingEvery}, {"WithPing: timeout", c.pingTimeout},
	} {
		if d.d < time.Millisecond || d.d > maxDuration {
			bad("%s: %v; must be 1ms to %v", d.name, d.d, maxDuration)
		}
	}
	return errors.Join(problems...)
}

// maxDuration limits the settings that are added to instants, so that they cannot overflow.
const maxDuration = 24 * time.Hour

func hasLogin(addr string) bool { return strings.Contains(addr, "@") }

func (c *config) addressProblems() (problems []error) {
	if len(c.addrs) == 0 || len(c.addrs) > maxAddrs {
		problems = append(problems, fmt.Errorf("addresses: %d; must be 1 to %d, unless HOLDFAST_ADDRS lists them", len(c.addrs), maxAddrs))
	}
	seen := make(map[string]bool)
	for _, addr := range c.addrs {
		// Whitespace is usually left over from splitting a list at commas, and a resolver's error
		// would not point that out.
		host, port, err := net.SplitHostPort(addr)
		isDialerURL := c.lookup == nil && strings.Contains(addr, "://")
		isHostPort := err == nil && host != "" && isPort(port)
		if (!isDialerURL && !isHostPort) || strings.ContainsAny(addr, " \t\r\n") {
			problems = append(problems, fmt.Errorf("address %q: write it as host:port, such as 127.0.0.1:7620", addr))
		}
		if seen[addr] {
			problems = append(problems, fmt.Errorf("address %q is there twice", addr))
		}
		seen[addr] = true
	}
	return problems
}

// withDefaultPort adds port 7620 to a host that has none. An IPv6 address needs
// its brackets: "::1:7620" would be ambiguous.
func withDefaultPort(addr string) string {
	isName := !strings.ContainsAny(addr, ":[]/,") && strings.Trim(addr, "0123456789") != ""
	if isName || (strings.HasSuffix(addr, "]") && !strings.Contains(addr, "://")) {
		return addr + ":7620"
	}
	return addr
}

// isPort reports whether port is a valid port number or may be a service name.
func isPort(port string) bool {
	n, err := strconv.Atoi(port)
	return port != "" && (err != nil || (n > 0 && n <= math.MaxUint16))
}

// maxAddrs is far above the 8 nodes of a cluster: a node may have several addresses.
const maxAddrs = 64
