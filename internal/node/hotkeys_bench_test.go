package node_test

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/history"
)

// BenchmarkHotKeys ranks 1,000 keys with 200 waiters each.
func BenchmarkHotKeys(b *testing.B) {
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), HistoryBytes: 64 << 20})
	if err != nil {
		b.Fatal(err)
	}
	n.RunDue()
	for range 201 {
		s := n.Open(locks.Origin{Owner: "bench"}, sinkFunc(func(*locks.Reply) {}))
		defer s.Close()
		for i := range 1000 {
			s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: uint64(i + 1), Key: fmt.Append(nil, "key-", i), Lease: time.Hour, Wait: time.Hour}})
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		n.HotKeys(history.Query{Limit: 10})
	}
}
