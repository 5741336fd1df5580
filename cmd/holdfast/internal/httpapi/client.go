package httpapi

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	dialTimeout   = 2 * time.Second
	answerTimeout = 15 * time.Second
	retryPause    = 200 * time.Millisecond
)

// Config says how to reach a cluster.
type Config struct {
	Bases     []*url.URL  // at least one
	TLS       *tls.Config // nil: the system's certificates
	AuthToken string      // "": none
	Software  string      // what the node is told of the program

	// Patience is how long requests are repeated while nodes answer, but none of
	// them as the active: a fail-over takes a moment.
	Patience time.Duration
}

// Client asks a cluster. Its methods may be called by several goroutines.
type Client struct {
	// Static after construction.
	cfg  Config
	http *http.Client

	mu    sync.Mutex // guards what follows
	bases []url.URL  // the one that answered last first; then those of the user, then those of the cluster
	known []url.URL  // addresses that the cluster lists
}

// New returns a client. It connects when it is first asked for something.
func New(cfg Config) *Client {
	c := &Client{cfg: cfg, http: &http.Client{
		Transport: &http.Transport{
			// No proxy: that would be a host that neither the user nor the cluster named for this.
			DialContext:           cfg.dial,
			TLSClientConfig:       cfg.TLS,
			TLSHandshakeTimeout:   dialTimeout,
			ResponseHeaderTimeout: answerTimeout,
			MaxIdleConnsPerHost:   4,
			IdleConnTimeout:       time.Minute,
		},
		// Package http would send the auth token wherever a redirect leads.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	for _, base := range cfg.Bases {
		c.bases = append(c.bases, baseURL(base))
	}
	return c
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// order returns the addresses in the order in which they are worth a try.
func (c *Client) order() []url.URL {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.bases)
}

// prefer notes that base has answered for the active.
func (c *Client) prefer(base url.URL) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bases = slices.Insert(slices.DeleteFunc(c.bases, func(u url.URL) bool { return u == base }), 0, base)
}

// Learn lets the client go to the nodes that a cluster view lists, also when
// those that the user named are down.
func (c *Client) Learn(view *Cluster) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range view.Nodes {
		for _, base := range node.Addresses.bases() {
			if !slices.Contains(c.known, base) {
				c.known = append(c.known, base)
			}
			if c.permitsLocked(base) && !slices.Contains(c.bases, base) {
				c.bases = append(c.bases, base)
			}
		}
	}
}

// permits says whether requests, and with them the auth token, may go to base.
func (c *Client) permits(base url.URL) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.permitsLocked(base)
}

func (c *Client) permitsLocked(base url.URL) bool {
	if c.inTheClear(base) {
		return false
	}
	return slices.Contains(c.known, base) ||
		slices.ContainsFunc(c.cfg.Bases, func(named *url.URL) bool { return named.Hostname() == base.Hostname() })
}

// inTheClear says whether the auth token would go over plain HTTP, though the
// user named only HTTPS.
func (c *Client) inTheClear(base url.URL) bool {
	return c.cfg.AuthToken != "" && base.Scheme != "https" &&
		!slices.ContainsFunc(c.cfg.Bases, func(named *url.URL) bool { return named.Scheme == "http" })
}

// baseURL reduces u to its scheme, host and base path, so that it can be compared.
func baseURL(u *url.URL) url.URL {
	return url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: strings.TrimSuffix(u.Path, "/")}
}

func (c *Client) header() http.Header {
	h := http.Header{"User-Agent": {c.cfg.Software}}
	if c.cfg.AuthToken != "" {
		h.Set("X-Holdfast-Auth", c.cfg.AuthToken)
	}
	return h
}

// pause waits a moment, and says whether ctx still goes on.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
