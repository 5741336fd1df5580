package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"
)

func TestGCPercentFallsAsTheHeapGrows(t *testing.T) {
	for live, want := range map[uint64]int{0: 50, 96 << 20: 50, 192 << 20: 25, 320 << 20: 15, 1 << 40: 15} {
		if got := gcPercent(live); got != want {
			t.Errorf("%d live bytes: GOGC is %d, want %d", live, got, want)
		}
	}
}

func TestGCPercentFollowsTheHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	synctest.Test(t, func(t *testing.T) {
		defer runInBackground(adjustGCLoop)()
		afterCollection := func() uint64 {
			runtime.GC()
			time.Sleep(2 * gcAdjustInterval)
			percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
			metrics.Read(percent)
			return percent[0].Value.Uint64()
		}
		table := make([]byte, 320<<20)
		large := afterCollection()
		runtime.KeepAlive(table)
		if small := afterCollection(); large != minGCPercent || small <= large {
			t.Errorf("GOGC is %d with a large heap and %d after it", large, small)
		}
	})
}
