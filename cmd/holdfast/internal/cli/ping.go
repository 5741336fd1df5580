package cli

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/wire"
)

// PingResult is the result of pinging one address. Round-trip times are in microseconds.
type PingResult struct {
	Addr     string  `json:"addr"`
	Node     string  `json:"node,omitempty"`
	Role     string  `json:"role,omitempty"`
	Software string  `json:"software,omitempty"`
	Active   string  `json:"active,omitempty"` // native address of the active node, as this node knows it
	Sent     int     `json:"sent"`
	Answered int     `json:"answered"`
	Min      float64 `json:"min_us"`
	Avg      float64 `json:"avg_us"`
	Max      float64 `json:"max_us"`
	Error    string  `json:"error,omitempty"`

	Err        error     `json:"-"`
	roundTrips []float64 // in microseconds
}

// PingAll pings all addresses concurrently, so that a dead node does not delay the others.
func PingAll(ctx context.Context, t *Target, count int, interval time.Duration) []*PingResult {
	results := make([]*PingResult, len(t.Addrs))
	var wg sync.WaitGroup
	for i, addr := range t.Addrs {
		wg.Go(func() {
			r := &PingResult{Addr: addr}
			if r.Err = r.ping(ctx, t.Session, count, interval); r.Err != nil {
				r.Error = r.Err.Error()
			}
			r.computeStats()
			results[i] = r
		})
	}
	wg.Wait()
	return results
}

func (r *PingResult) ping(ctx context.Context, cfg session.Config, count int, interval time.Duration) error {
	c, err := session.Dial(ctx, r.Addr, cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	w := &c.Welcome
	r.Node = w.Node
	r.Role = w.Role.String()
	r.Software = w.Software
	r.Active = w.Active
	for r.Sent < count {
		if r.Sent > 0 {
			select {
			case <-time.After(interval):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		r.Sent++
		rtt, err := pingOnce(ctx, c, uint32(r.Sent), cfg.Timeout)
		if err != nil {
			return fmt.Errorf("ping %d: %w", r.Sent, err)
		}
		r.roundTrips = append(r.roundTrips, float64(rtt.Nanoseconds())/1e3)
	}
	return nil
}

func pingOnce(ctx context.Context, c *session.Conn, id uint32, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer c.InterruptOnDone(ctx)()
	start := time.Now()
	c.Queue(&wire.Request{Op: wire.OpPing, ID: id})
	var reply wire.Reply
	for {
		if err := c.Next(&reply); err != nil {
			return 0, err
		}
		if reply.Op == wire.OpPing && reply.ID == id {
			return time.Since(start), nil
		}
	}
}

func (r *PingResult) computeStats() {
	r.Answered = len(r.roundTrips)
	if r.Answered == 0 {
		return
	}
	r.Min = r.roundTrips[0]
	var total float64
	for _, t := range r.roundTrips {
		r.Min = min(r.Min, t)
		r.Max = max(r.Max, t)
		total = total + t
	}
	r.Avg = total / float64(r.Answered)
}
