package node_test

import (
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

func TestBuffersEvictTheOldest(t *testing.T) {
	const unit = 2 * node.FreeBufferBytes
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), BufferBytes: 3 * unit})
	if err != nil {
		t.Fatal(err)
	}
	var evicted []string
	buffer := func(name string, bytes int) *node.Buffer {
		b := n.NewBuffer("", func() { evicted = append(evicted, name) })
		b.Set(bytes)
		return b
	}
	expect := func(names ...string) {
		t.Helper()
		if counted := n.Metrics().Transports.Limited[node.LimitBuffers]; !slices.Equal(evicted, names) || int(counted) != len(names) {
			t.Fatalf("evicted %q and counted %d, want %q", evicted, counted, names)
		}
	}
	buffer("small", node.FreeBufferBytes)
	buffer("closed", 3*unit).Close()
	reader, stalled := buffer("reader", unit), buffer("stalled", unit)
	reader.Set(0)
	reader.Set(2 * unit)
	expect()
	last := buffer("last", unit)
	expect("stalled")
	stalled.Set(unit) // its connection is still closing
	expect("stalled")
	last.Set(10 * unit)
	expect("stalled", "reader")
}

func TestFullGateDelaysRequests(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var nodes [2]*node.Node
		var links [2]*fakeLink
		for i := range nodes {
			nodes[i], links[i] = startMember(t, replica.Rank(i), func(m *replica.Config) { m.Ack = true }, func(c *node.Config) { c.BufferBytes = 64 << 10 })
		}
		connectPair(t, nodes, links)
		s := nodes[0].Open(locks.Origin{}, new(recordingSink))
		defer s.Close()
		links[0].setPaused(true)
		var sent atomic.Int32
		go func() {
			for i := range 100 {
				s.Do([]locks.Command{acquireCommand(fmt.Sprint(i), 1, time.Hour)})
				sent.Add(1)
			}
		}()
		time.Sleep(100 * time.Millisecond)
		if n := sent.Load(); n == 0 || n > 20 {
			t.Errorf("%d requests were taken while the standby stalled", n)
		}
		links[0].setPaused(false)
		time.Sleep(200 * time.Millisecond)
		synctest.Wait()
		if n := sent.Load(); n != 100 {
			t.Errorf("%d requests were taken afterwards", n)
		}
	})
}

func TestShrinkMapFreesMemory(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	m, peak := map[int]int{}, 0
	for i := range 200_000 {
		m[i] = i
	}
	full := heap()
	for i := 1; i < 200_000; i++ {
		delete(m, i-1)
		m = node.ShrinkMap(m, &peak)
	}
	if freed := full - heap(); freed < 3<<20 || len(m) != 1 || m[199_999] != 199_999 {
		t.Errorf("%d bytes freed, %d entries left", freed, len(m))
	}
}
