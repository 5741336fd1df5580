package main

import (
	"context"
	"math"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/harness"
)

func TestGCPercentFallsAsTheHeapGrows(t *testing.T) {
	const mb, noLimit = 1 << 20, math.MaxInt64
	for _, c := range []struct {
		live, limit       uint64
		withoutRaft, raft int
	}{
		{0, noLimit, 400, 400},
		{8 * mb, noLimit, 200, 200},
		{16 * mb, noLimit, 100, 100},
		{32 * mb, noLimit, 100, 50},
		{96 * mb, noLimit, 100, 50},
		{192 * mb, noLimit, 100, 25},
		{320 * mb, noLimit, 100, 15},
		{1 << 40, noLimit, 100, 15},
		{0, 128 * mb, 400, 400},
		{0, 64 * mb, 200, 200},
		{0, 16 * mb, 100, 50},
	} {
		if got := gcPercent(c.live, c.limit, false); got != c.withoutRaft {
			t.Errorf("%+v: GOGC is %d without Raft", c, got)
		}
		if got := gcPercent(c.live, c.limit, true); got != c.raft {
			t.Errorf("%+v: GOGC is %d with Raft", c, got)
		}
	}
}

func TestGCPercentFollowsTheHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	synctest.Test(t, func(t *testing.T) {
		defer runInBackground(func(ctx context.Context) { adjustGCLoop(ctx, true) })()
		afterCollection := func() uint64 {
			runtime.GC()
			time.Sleep(2 * gcAdjustInterval)
			return readRuntimeMetric("/gc/gogc:percent")
		}
		table := make([]byte, 320<<20)
		large := afterCollection()
		runtime.KeepAlive(table)
		if small := afterCollection(); large != minRaftGCPercent || small <= large {
			t.Errorf("GOGC is %d with a large heap and %d after it", large, small)
		}
	})
}

// A new single node raises GOGC, unless the operator has set it or memory is scarce.
func TestGCPercentOfANewNode(t *testing.T) {
	t.Parallel()
	pattern := regexp.MustCompile(`(?m)^go_gc_gogc_percent (\d+)$`)
	for setting, want := range map[string]int{"GOGC=": 400, "GOGC=70": 70, "GOMEMLIMIT=64MiB": 200} {
		d := startProcess(t, setting)
		harness.Poll(t, "GOGC of "+strconv.Itoa(want)+" with "+setting, func() bool {
			_, text := httpRequest(t, "GET", "http://"+d.httpAddr+"/metrics")
			return pattern.FindStringSubmatch(text)[1] == strconv.Itoa(want)
		})
	}
}

// A Raft node gets the Raft tuning, which shows under a small memory limit.
func TestGCPercentOfARaftNode(t *testing.T) {
	t.Parallel()
	cluster := harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE=raft", "GOGC=", "GOMEMLIMIT=16MiB", "HOLDFAST_DATA_DIR="+t.TempDir())
	node := harness.StartServer(t, harness.Holdfastd, cluster.Settings(cluster.Nodes[0])...)
	harness.Poll(t, "GOGC of 50", func() bool {
		_, text := httpRequest(t, "GET", "http://"+node.HTTPAddr+"/metrics")
		return strings.Contains(text, "\ngo_gc_gogc_percent 50\n")
	})
}

// Go scales stacks by GOGC too, so many idle connections must end the allowance for a small heap.
func TestGCPercentCountsStacks(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		defer close(done)
		for range 1000 {
			go func() {
				var frame [20 << 10]byte
				<-done
				runtime.KeepAlive(&frame)
			}()
		}
		synctest.Wait()
		runtime.GC()
		defer runInBackground(func(ctx context.Context) { adjustGCLoop(ctx, false) })()
		synctest.Wait()
		if got := readRuntimeMetric("/gc/gogc:percent"); got != defaultGCPercent {
			t.Errorf("GOGC is %d with 20 MB of stacks", got)
		}
	})
}
