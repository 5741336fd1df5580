package bench

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/cmd/holdfast/internal/session"
)

// Workload is the request pattern of a run.
type Workload string

const (
	Closed    Workload = "closed"    // one request outstanding per connection, distinct keys
	Pipelined Workload = "pipelined" // Depth requests outstanding per connection, distinct keys
	Handoff   Workload = "handoff"   // all connections queue for one key
	Held      Workload = "held"      // keys are acquired and not released
)

// Workloads lists all workloads.
var Workloads = []Workload{Closed, Pipelined, Handoff, Held}

// Limits that protect the machine that runs the benchmark.
const (
	MaxConnections    = 10_000
	MaxDepth          = 65_536 // the server's default limit on pending requests per connection
	maxWebSocketDepth = 2048   // more unread responses would approach the server's default output limit
	MaxKeys           = 10_000_000
)

// Config configures one run of one workload.
type Config struct {
	Transport     Transport // "" = Native
	URL           *url.URL  // base URL of the HTTP port, for the HTTP and WebSocket transports
	Addr          string    // native address
	Session       session.Config
	Route         httpapi.Route // to URL
	Workload      Workload
	Connections   int           // 1 to MaxConnections; handoff opens one more, for the first holder
	Depth         int           // requests outstanding per connection, 1 to MaxDepth; closed and handoff: 1
	Keys          int           // distinct keys across all connections, at least one per outstanding request; handoff: 1
	Duration      time.Duration // measured time; held runs until its last key instead
	Warmup        time.Duration // load before the measured time; unused by handoff and held
	SendTickets   bool          // send a unique ticket with every acquire, as the official clients do
	LeaveKeysHeld bool          // held: let the leases expire instead of releasing the keys
	// OnProgress is called about once a second by Run, if it is not nil.
	OnProgress func(Progress)
}

// Progress holds the running totals of a run.
type Progress struct {
	Workload   Workload
	Elapsed    time.Duration
	Operations uint64 // since the start, warm-up included
	Rate       float64
	Errors     uint64
}

// Defaults returns the default configuration of w, which the documented measurements use.
func Defaults(w Workload) Config {
	c := Config{Workload: w, Duration: 10 * time.Second, Warmup: time.Second}
	switch w {
	case Closed:
		c.Connections = 50
		c.Depth = 1
		c.Keys = 65_536
	case Pipelined:
		c.Connections = 8
		c.Depth = 128
		c.Keys = 65_536
	case Handoff:
		c.Connections = 100
		c.Depth = 1
		c.Keys = 1
		c.Warmup = 0
	case Held:
		c.Connections = 8
		c.Depth = 128
		c.Keys = 1_000_000
		c.Warmup = 0
	}
	return c
}

// Validate reports every problem of c in one error.
func (c *Config) Validate() error {
	var problems []string
	check := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	check(c.Connections >= 1 && c.Connections <= MaxConnections, "connections: %d; must be 1 to %d", c.Connections, MaxConnections)
	check(c.Depth >= 1 && c.Depth <= MaxDepth, "depth: %d; must be 1 to %d", c.Depth, MaxDepth)
	check(c.Keys >= 1 && c.Keys <= MaxKeys, "keys: %d; must be 1 to %d", c.Keys, MaxKeys)
	if c.Workload == Closed || c.Workload == Pipelined {
		check(c.Keys >= c.Connections*c.Depth, "keys: %d; must be at least one for each of the %d outstanding requests", c.Keys, c.Connections*c.Depth)
	}
	check(c.Duration > 0 && c.Duration <= time.Hour, "duration: %v; must be more than 0, at most 1h", c.Duration)
	check(c.Warmup >= 0 && c.Warmup <= time.Hour, "warmup: %v; must be 0 to 1h", c.Warmup)
	check(c.Transport != HTTP || (c.Depth == 1 && c.Workload != Handoff), "HTTP supports the workloads closed and held, at depth 1")
	check(c.Transport != WebSocket || c.Depth <= maxWebSocketDepth, "depth: %d; must be at most %d over a WebSocket", c.Depth, maxWebSocketDepth)
	if problems != nil {
		return fmt.Errorf("%s: %s", c.Workload, strings.Join(problems, "; "))
	}
	return nil
}
