package client

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"testing"
	"time"

	"holdfast/internal/clientside/lookup"
	"holdfast/internal/clientside/outage"
	"holdfast/internal/test/fakeserver"
)

// withSlowLookups makes each dial begin with a lookup, which it reports as net.Dialer does.
func (h *harness) withSlowLookups(takes time.Duration) Option {
	return WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		trace := httptrace.ContextClientTrace(ctx)
		trace.DNSStart(httptrace.DNSStartInfo{})
		select {
		case <-time.After(takes):
		case <-ctx.Done():
		}
		trace.DNSDone(httptrace.DNSDoneInfo{})
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return h.net.Dial(ctx, network, addr)
	})
}

// firstCalls each return nil if the active node has responded.
var firstCalls = map[string]func(context.Context, *Client) error{
	"Acquire":    func(ctx context.Context, c *Client) error { _, err := c.Acquire(ctx, "jobs"); return err },
	"TryAcquire": func(ctx context.Context, c *Client) error { _, err := c.TryAcquire(ctx, "jobs"); return err },
	"Holders":    func(ctx context.Context, c *Client) error { _, err := c.Holders(ctx, "jobs"); return err },
	"Extend": func(ctx context.Context, c *Client) error {
		if _, err := c.Extend(ctx, "jobs", 8, 0); !errors.Is(err, ErrNotHeld) {
			return err
		}
		return nil
	},
}

func TestFirstCallWaitsForASlowLookup(t *testing.T) {
	const slow = 20 * time.Second
	for name, call := range firstCalls {
		for scenario, c := range map[string]struct {
			lookup, deadline, took time.Duration
			mode                   fakeserver.Mode
			want                   error
		}{
			"slow":                  {slow, time.Hour, slow, fakeserver.Serving, nil},
			"slow and unresponsive": {slow, time.Hour, slow + connectTimeout, fakeserver.Dropping, ErrNoActive},
			"caller's deadline":     {slow, time.Second, time.Second, fakeserver.Serving, outage.ErrLookingUp},
			"endless":               {time.Hour, time.Hour, lookup.Timeout, fakeserver.Serving, ErrNoActive},
		} {
			t.Run(name+"/"+scenario, func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.net.SetMode("n1:7620", c.mode)
					began := time.Now()
					ctx, cancel := context.WithTimeout(h.Context(), c.deadline)
					defer cancel()
					h.client = h.newClient(h.addrs(), h.withSlowLookups(c.lookup))
					if err := call(ctx, h.client); !errors.Is(err, c.want) {
						h.Errorf("got %v, want %v", err, c.want)
					}
					slack := time.Duration(0)
					if c.want == ErrNoActive { // a further attempt may be awaited
						slack = lookup.Timeout + connectTimeout
					}
					h.checkElapsed(began, c.took, slack)
				})
			})
		}
	}
}

func TestHolderOutlastsARestartWithSlowLookups(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(h.withSlowLookups(6 * time.Second))
		l := h.acquire("jobs")
		time.Sleep(9 * time.Second)
		h.nodes[0].CutAll()
		time.Sleep(time.Minute)
		h.checkErr(l.Err())
	})
}

// In an outage one lookup follows the other.
func TestLaterLookupsDoNotExtendALimit(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial(h.withSlowLookups(4 * time.Second))
		h.acquire("jobs")
		h.crash(0)
		time.Sleep(time.Second)
		began := time.Now()
		h.checkErr(firstCalls["Holders"](h.Context(), h.client), ErrNoActive)
		h.checkElapsed(began, h.client.cfg.releaseRetryFor, 0)
	})
}
