//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	warmUp = 500 * time.Millisecond

	// A probe starts at every interval, whether or not earlier ones have returned,
	// so that no request timeout is part of the gap.
	probeInterval = 5 * time.Millisecond

	// leaderPoll is long, because reading etcd's metrics takes CPU time from the election.
	leaderPoll = 200 * time.Millisecond
)

func gaps(ctx context.Context) error {
	printHeader("the leader", "Holdfast, median (longest)", "etcd, median (longest)", "goal")
	for _, fault := range []struct {
		name   string
		signal syscall.Signal
		goal   string
	}{{"is killed", syscall.SIGKILL, "100 ms"}, {"stops gracefully", syscall.SIGTERM, "50 ms"}, {"goes silent", syscall.SIGSTOP, "2000 ms"}} {
		row := "| " + fault.name
		for _, s := range []system{holdfast{}, etcd{}} {
			var all []time.Duration
			err := withCluster(ctx, s, func(c *cluster, _ *member) error {
				for range *rounds {
					gap, err := c.gap(ctx, fault.signal)
					if err != nil {
						return err
					}
					all = append(all, gap)
				}
				return nil
			})
			if err != nil {
				return err
			}
			row += fmt.Sprintf(" | %.0f ms (%.0f)", milliseconds(median(all)), milliseconds(slices.Max(all)))
		}
		fmt.Println(row, "|", fault.goal, "|")
	}
	return nil
}

// gap signals the leader and returns the longest time without a completed lock cycle.
func (c *cluster) gap(ctx context.Context, signal syscall.Signal) (time.Duration, error) {
	leader, err := c.start(ctx)
	if err != nil {
		return 0, err
	}
	client, err := c.connect(ctx, c.clientAddrs())
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	p := new(prober)
	p.running.Go(func() { p.run(ctx, client) })
	defer p.running.Wait()
	defer cancel()
	defer leader.kill()

	sleep(ctx, warmUp)
	p.awaitSuccess(ctx)
	p.takeLongest()
	if err := leader.cmd.Process.Signal(signal); err != nil {
		return 0, err
	}
	for sleep(ctx, leaderPoll) == nil && !slices.ContainsFunc(c.followers(leader), c.leads) {
	}
	p.awaitSuccess(ctx)
	return p.takeLongest(), ctx.Err()
}

type prober struct {
	running sync.WaitGroup

	mu      sync.Mutex
	last    time.Time     // of the latest success
	longest time.Duration // between two successes
}

func (p *prober) run(ctx context.Context, client locker) {
	for sleep(ctx, probeInterval) == nil {
		p.running.Go(func() {
			if client.cycle(ctx, rand.Text()) == nil {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.longest, p.last = max(p.longest, time.Since(p.last)), time.Now()
			}
		})
	}
}

func (p *prober) awaitSuccess(ctx context.Context) {
	for began, done := time.Now(), false; !done && sleep(ctx, probeInterval) == nil; {
		p.mu.Lock()
		done = p.last.After(began)
		p.mu.Unlock()
	}
}

func (p *prober) takeLongest() (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest, p.longest = p.longest, 0
	return longest
}
