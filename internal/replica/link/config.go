package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"

	"holdfast/internal/replica"
)

// Path is the URL path at which a node's HTTP port must serve its Transport.
const Path = "/internal/v1/replica"

// Config holds the settings of a Transport.
type Config struct {
	// Rank is this node's index in Peers.
	Rank replica.Rank

	// Peers lists all nodes by rank, including this one. It has 1 to replica.MaxNodes entries.
	Peers []Peer

	// Secrets returns the cluster secrets. This node authenticates with the first and accepts any
	// of them; an empty list rejects all peers. It is called concurrently, in each handshake and
	// periodically, and must not block. Required.
	Secrets func() []string

	// TLS returns the configuration for dialing https peers, which the transport does not modify.
	// It is called for each dial, so that certificates can be reloaded. If nil, Go's defaults are
	// used.
	TLS func() *tls.Config

	// Timeout limits connecting, each step of a handshake and each write. It must be positive, and
	// should be the cluster's failure-detection timeout.
	Timeout time.Duration

	// Pace is the minimum time between bulk messages on a link, unless there is a backlog or the
	// owner pushes Acked. 0 disables it. A millisecond or two adds that much replication lag under
	// load but saves most of the work. Use less if replies wait for acknowledgements.
	Pace time.Duration

	// Raft means that only a majority serves, so the log does not warn of a split brain.
	Raft bool

	// Log receives link changes at info level, refusals at warn and failed dials at debug. It may
	// be nil.
	Log *slog.Logger

	// Wall returns the time for handshake timestamps. The default is time.Now.
	Wall func() time.Time

	// Dial connects to host:port. An error that matches ECONNREFUSED means that nothing is
	// listening. The default dials TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Peer is an entry of the peers list.
type Peer struct {
	Name string // 1 to 255 bytes
	URL  string // base URL of its HTTP port; ignored for this node
}

// Validate returns an error that lists every invalid setting.
func (c *Config) Validate() error {
	var errs []error
	if n := len(c.Peers); n < 1 || n > replica.MaxNodes {
		errs = append(errs, fmt.Errorf("peers list: has %d nodes; give 1 to %d", n, replica.MaxNodes))
	}
	if c.Rank < 0 || int(c.Rank) >= len(c.Peers) {
		errs = append(errs, fmt.Errorf("rank %d: must be an index of the peers list", c.Rank))
	}
	for i, p := range c.Peers {
		if n := len(p.Name); n < 1 || n > maxNameBytes {
			errs = append(errs, fmt.Errorf("peers list: a name of %d bytes; give 1 to %d", n, maxNameBytes))
		}
		if i == int(c.Rank) {
			continue
		}
		if _, err := parseAddress(p.URL); err != nil {
			errs = append(errs, fmt.Errorf("peers list: node %q: %w", p.Name, err))
		}
	}
	if c.Secrets == nil {
		errs = append(errs, errors.New("cluster secret: required"))
	}
	if c.Timeout <= 0 {
		errs = append(errs, fmt.Errorf("suspicion time %v: must be above 0", c.Timeout))
	}
	return errors.Join(errs...)
}

// peerAddress is a parsed Peer.URL.
type peerAddress struct {
	url      string // URL of the replica endpoint
	hostPort string // host:port
	host     string // the name expected in its TLS certificate
	useTLS   bool
}

func parseAddress(s string) (peerAddress, error) {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return peerAddress{}, fmt.Errorf("address %q: give http://host:port or https://host:port", s)
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return peerAddress{}, errors.New("address: give no user, query or fragment, just http://host:port or https://host:port")
	}
	a := peerAddress{host: u.Hostname(), useTLS: u.Scheme == "https"}
	port := u.Port()
	if port == "" {
		port = map[bool]string{false: "80", true: "443"}[a.useTLS]
	}
	a.hostPort = net.JoinHostPort(a.host, port)
	u.Path = strings.TrimSuffix(u.Path, "/") + Path
	a.url = u.String()
	return a, nil
}
