package redisproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/internal/base/throttle"
)

// acceptRetryDelay is the pause after a failed accept, which usually lacked a file descriptor.
const acceptRetryDelay = 50 * time.Millisecond

// Config configures a Proxy.
type Config struct {
	Prefix         string        // begins every Holdfast key; see CheckPrefix
	Password       string        // empty = none
	DefaultTTL     time.Duration // for locks without an expiry; 0 = refuse them
	MaxConnections int
	Logf           func(format string, args ...any) // gets refusals; nil = none
}

// Proxy serves the Redis protocol.
type Proxy struct {
	cfg      Config
	cluster  cluster
	scripts  *scripts
	order    *keyOrder
	reads    atomic.Uint64 // see moment
	promises promises
	own      ownGrants
	memory   memoryBudget
	refusals throttle.Limiter
	helpers  chan struct{} // holds a value for each goroutine of spawn
	readers  chan struct{} // the same for readAhead
}

// New returns a Proxy that keeps its locks in the cluster of c.
func New(cfg Config, c *client.Client) *Proxy {
	return &Proxy{
		cfg: cfg, cluster: cluster{c}, scripts: newScripts(),
		order: newKeyOrder(), helpers: make(chan struct{}, maxHelpers), readers: make(chan struct{}, maxReaders),
		own:      ownGrants{byKey: map[queueKey]ownGrant{}},
		refusals: throttle.Limiter{Limit: 1, Window: logInterval},
	}
}

// ErrPasswordNeeded is the error of Listen for an address that other machines could reach.
var ErrPasswordNeeded = errors.New("only a loopback address may be used without a password")

// Listen opens the TCP port for a Proxy with this configuration.
func (cfg Config) Listen(address string) (net.Listener, error) {
	addr, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if !addr.IP.IsLoopback() && cfg.Password == "" {
		return nil, fmt.Errorf("%q: %w", address, ErrPasswordNeeded)
	}
	return net.Listen("tcp", addr.String())
}

// Serve serves connections until ctx ends. It then closes ln, and returns once the commands in
// flight have been answered.
func (p *Proxy) Serve(ctx context.Context, ln net.Listener) {
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	var conns sync.WaitGroup
	defer conns.Wait()
	slots := make(chan struct{}, p.cfg.MaxConnections)
	for id := int64(1); ; id++ {
		nc, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			time.Sleep(acceptRetryDelay)
			continue
		}
		c := newConn(p, nc, id)
		select {
		case slots <- struct{}{}:
			conns.Go(func() {
				c.serve(ctx)
				<-slots
			})
		default:
			c.write(resp.AppendReply(nil, errTooManyClients, c.protocol)) // fits in an empty socket buffer
			nc.Close()
			p.logRefusal(errTooManyClients)
		}
	}
}
