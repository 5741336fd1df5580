package fanout

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// lookupIP resolves a host name. Tests replace it.
var lookupIP = net.DefaultResolver.LookupNetIP

// slowLookup is how long a lookup must take for its answer to be kept.
const slowLookup = time.Second

// answer is the result of a slow lookup.
type answer struct {
	ips   []netip.Addr
	until time.Time
}

var slowAnswers sync.Map // by host

// resolve returns the IP addresses of host. A command connects several times in a row, so the answer of a
// slow lookup is used again for as long as it took.
func resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if kept, ok := slowAnswers.Load(host); ok && time.Now().Before(kept.(answer).until) {
		return kept.(answer).ips, nil
	}
	began := time.Now()
	ips, err := lookupIP(ctx, "ip", host)
	if took := time.Since(began); err == nil && took >= slowLookup {
		slowAnswers.Store(host, answer{ips, time.Now().Add(took)})
	}
	return ips, err
}
