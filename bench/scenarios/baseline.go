//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// measureAgainstBaseline compares the lock rates of two builds of the server, and their commits per lock.
func measureAgainstBaseline(ctx context.Context) error {
	if *baselinePath == "" {
		return errors.New("set -baseline to another build of the server")
	}
	printHeader("round trip between nodes", "clients × depth", "commits per lock", "the baseline's", "ratio of locks/s (range)")
	for _, n := range []network{
		{"loopback", 0, []loadShape{{clients: 1, depth: 1}, {clients: 20, depth: 1, contended: true}, handoffLoad, {clients: 5000, depth: 1}}},
		{"20 ms", 20 * time.Millisecond, []loadShape{{clients: 50, depth: 1}, {clients: 20, depth: 1, contended: true}}},
	} {
		if err := n.compare(ctx, holdfast{path: *baselinePath}, compareBuilds); err != nil {
			return err
		}
	}
	return nil
}

func compareBuilds(ctx context.Context, ours, theirs *cluster, network string, load loadShape) error {
	var ourCommits, theirCommits, ratios []float64
	for range *rounds {
		a, errA := ours.measureCommits(ctx, load)
		b, errB := theirs.measureCommits(ctx, load)
		if err := cmp.Or(errA, errB); err != nil {
			return err
		}
		ourCommits = append(ourCommits, a.commits/a.locks)
		theirCommits = append(theirCommits, b.commits/b.locks)
		ratios = append(ratios, a.rate()/b.rate())
	}
	fmt.Printf("| %s | %s | %.2f | %.2f | %.2f (%.2f–%.2f) |\n", network, load,
		median(ourCommits), median(theirCommits), median(ratios), slices.Min(ratios), slices.Max(ratios))
	return nil
}

type commitSample struct {
	loadSample
	commits float64
}

func (c *cluster) measureCommits(ctx context.Context, load loadShape) (commitSample, error) {
	leader, err := c.start(ctx)
	if err != nil {
		return commitSample{}, err
	}
	before, errBefore := leader.commits()
	sample, err := c.measureLoad(ctx, load, *roundTime)
	after, errAfter := leader.commits()
	return commitSample{sample, after - before}, cmp.Or(errBefore, err, errAfter)
}

var commitCount = regexp.MustCompile(`(?m)^holdfast_raft_commit_seconds_count\S* (\S+)`)

// commits returns how many batches a Holdfast node has committed as the leader.
func (m *member) commits() (float64, error) {
	metrics, _ := httpGet(m.peerAddr, "/metrics")
	found := commitCount.FindSubmatch(metrics)
	if found == nil {
		return 0, fmt.Errorf("%s reports no commits", m.name)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}
