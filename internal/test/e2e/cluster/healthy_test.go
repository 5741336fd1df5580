//go:build linux

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
)

// pictureLoadTime is how long the charts fill before the manual's pictures are taken.
const pictureLoadTime = 90 * time.Second

// With -screenshots, this takes the pictures in docs/images.
func TestBusyClusterIsHealthy(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	active := startCluster(t, 3, noFailback).nodes[0] // in Raft mode, a busy disk would degrade it
	tab := browsertest.Open(t, active.url())
	ctx, cancel := context.WithCancel(t.Context())
	var jobs sync.WaitGroup
	defer jobs.Wait()
	defer cancel()
	start := func(owner, key string, work time.Duration, options ...client.AcquireOption) {
		j := active.newJob(owner)
		jobs.Go(func() { j.repeat(ctx, key, work, options...) })
	}
	for i := range 24 {
		start(fmt.Sprint("checkout@app-", i+1), fmt.Sprint("orders/", 1040+i%13), 40*time.Millisecond)
	}
	for owner, weight := range map[string]int{"train@ml-1": 4, "tune@ml-2": 2, "eval@ml-3": 1, "render@ml-4": 3} {
		start(owner, "gpu/a100", 15*time.Second, client.WithSlots(8), client.WithWeight(weight))
	}
	start("backup@db-2", "db/snapshot", time.Hour)
	start("report@cron-1", "nightly/report", time.Hour)
	if *screenshotDir != "" {
		time.Sleep(pictureLoadTime)
	}
	for _, page := range []struct{ name, path, text string }{
		{"overview", "/", "Healthy:"},
		{"key", "/ui/lock?key=gpu/a100", "connected and extending"},
	} {
		tab.Visit(page.path)
		tab.WaitUntil(fmt.Sprintf("document.body.innerText.includes(%q)", page.text))
		saveScreenshots(tab, page.name)
	}
}

// repeat holds key for about the time of work, again and again until ctx ends.
func (j *labelledJob) repeat(ctx context.Context, key string, work time.Duration, options ...client.AcquireOption) {
	options = append(options, client.WithLease(6*time.Second), client.WithAutoExtend())
	for ctx.Err() == nil {
		lock, err := j.Acquire(ctx, key, options...)
		if err != nil {
			return
		}
		select {
		case <-time.After(work/2 + rand.N(work)):
		case <-ctx.Done():
		}
		lock.Release(j.t.Context())
	}
}
