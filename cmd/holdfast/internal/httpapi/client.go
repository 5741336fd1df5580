package httpapi

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/connenv"
)

const (
	dialTimeout     = 2 * time.Second
	responseTimeout = 15 * time.Second
	retryPause      = 200 * time.Millisecond
)

// Config holds the addresses and credentials of a cluster.
type Config struct {
	Bases     []*url.URL    // base URLs of the nodes; at least one
	TLS       connenv.TLS   // without a Config, https uses the system's CA certificates
	AuthToken func() string // gives the current token; nil or "" = send none
	Software  string        // sent as the User-Agent
	Route     Route

	// Dial opens a TCP connection. If it is nil, the client resolves the name and dials.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// ActiveTimeout is how long requests are retried while nodes respond but none is active, as
	// during a failover.
	ActiveTimeout time.Duration

	// Incomplete means that Bases lacks a listed native address, which has not responded.
	Incomplete bool
}

// Client is a client for a cluster's HTTP API. It is safe for concurrent use.
type Client struct {
	// Immutable after New.
	cfg  Config
	http *http.Client

	mu         sync.Mutex    // guards the fields below
	bases      []url.URL     // in the order to try: the last to respond, then configured ones, then learned ones
	advertised []url.URL     // addresses that the cluster lists
	clusterID  string        // what an address that is not configured must state; empty = unknown
	usesTunnel bool          // a configured address has led to a node through another port
	roundTrip  time.Duration // the longest that a node has reported
}

// New returns a client. It connects on the first request.
func New(cfg Config) *Client {
	if cfg.AuthToken == nil {
		cfg.AuthToken = func() string { return "" }
	}
	c := &Client{cfg: cfg}
	c.http = &http.Client{
		Transport: routeTransport{&http.Transport{
			DialContext:           c.dial,
			TLSClientConfig:       cfg.TLS.Config,
			TLSHandshakeTimeout:   dialTimeout,
			ResponseHeaderTimeout: responseTimeout,
			MaxIdleConnsPerHost:   4,
			IdleConnTimeout:       time.Minute,
		}, cfg.Route},
		// net/http would send the auth token to any redirect target.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	for _, base := range cfg.Bases {
		c.bases = append(c.bases, baseURL(base))
	}
	return c
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// AtDistance extends a time limit by the round trips between the nodes, once a view has reported them.
func (c *Client) AtDistance(limit time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return membership.AtDistance(limit, c.roundTrip)
}

func (c *Client) learnRoundTrip(view *membership.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roundTrip = max(c.roundTrip, view.LongestRoundTrip())
}

// basesInOrder returns a copy of the base URLs in the order in which to try them.
func (c *Client) basesInOrder() []url.URL {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.bases)
}

// moveToFront makes base the first address to try, after it has responded.
func (c *Client) moveToFront(base url.URL) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bases = slices.Insert(slices.DeleteFunc(c.bases, func(u url.URL) bool { return u == base }), 0, base)
}

// LearnAddresses adds the addresses in a cluster view, so that the client can use those nodes even
// if the configured ones are down.
func (c *Client) LearnAddresses(view *membership.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range view.Nodes {
		for _, base := range baseURLs(node.Addresses) {
			if !slices.Contains(c.advertised, base) {
				c.advertised = append(c.advertised, base)
			}
			if c.isAllowedLocked(base) && !slices.Contains(c.bases, base) {
				c.bases = append(c.bases, base)
			}
		}
	}
}

// isAllowed reports whether requests, and so the auth token, may be sent to base.
func (c *Client) isAllowed(base url.URL) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isAllowedLocked(base)
}

func (c *Client) isAllowedLocked(base url.URL) bool {
	if c.isTLSDowngrade(base) || c.isBehindTunnelLocked(base) {
		return false
	}
	return slices.Contains(c.advertised, base) ||
		slices.ContainsFunc(c.cfg.Bases, func(configured *url.URL) bool { return configured.Hostname() == base.Hostname() })
}

// isTLSDowngrade reports whether a request to base would send the auth token over plain HTTP
// although the user has not allowed that. An http address on loopback does not allow it for other hosts.
func (c *Client) isTLSDowngrade(base url.URL) bool {
	token := c.cfg.AuthToken()
	if base.Scheme == "https" || token == "" {
		return false
	}
	return !slices.ContainsFunc(c.cfg.Bases, func(configured *url.URL) bool {
		return configured.Scheme == "http" && (!connenv.IsLoopback(configured.Hostname()) || c.cfg.TLS.For(base.Hostname(), token) == nil)
	})
}

// baseURL reduces u to its scheme, host and base path, so that it can be compared with ==.
func baseURL(u *url.URL) url.URL {
	return url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: strings.TrimSuffix(u.Path, "/")}
}

// requestHeader returns the header of a request for the named node, or for any if node is "".
func (c *Client) requestHeader(node string) http.Header {
	h := http.Header{"User-Agent": {c.cfg.Software}}
	if node != "" {
		h.Set("Holdfast-Node", node)
	}
	if token := c.cfg.AuthToken(); token != "" {
		h.Set("X-Holdfast-Auth", token)
	}
	return h
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
