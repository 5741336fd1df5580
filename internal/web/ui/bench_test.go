package ui_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/history"
	"holdfast/internal/node/waitgraph"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

// tokensByRef is a node.Sink that stores each grant's fencing token at the index of its request's
// Ref.
type tokensByRef []locks.Token

func (s tokensByRef) Push(r *locks.Reply) {
	if r.Code == locks.Granted {
		s[r.Ref] = r.Token
	}
}

// BenchmarkPages renders pages for a node with a million keys, 100,000 waiters and a full history.
// Each lock has been handed off once, in random order, to scatter the holders in memory.
func BenchmarkPages(b *testing.B) {
	const keys, waiters, owners = 1_000_000, 100_000, 20
	const poolSlots = 10_000
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), HistoryBytes: 32 << 20})
	if err != nil {
		b.Fatal(err)
	}
	n.RunDue()
	got := make(tokensByRef, keys)
	var sessions [owners]*node.Session
	for i := range sessions {
		sessions[i] = n.Open(locks.Origin{Owner: fmt.Sprintf("host-%d/bench", i)}, got)
		defer sessions[i].Close()
	}
	key := func(i int) []byte { return fmt.Appendf(nil, "app/%03d/job-%07d", i%997, i) }
	take := func(i, by int) {
		sessions[by%owners].Do([]locks.Command{{Op: locks.OpAcquire, Ref: uint64(i), Key: key(i), Lease: time.Hour, Wait: time.Hour}})
	}
	for i := range keys {
		take(i, i)
	}
	for _, i := range rand.New(rand.NewPCG(1, 0)).Perm(keys) {
		take(i, i+1)
		sessions[i%owners].Do([]locks.Command{{Op: locks.OpRelease, Ref: uint64(i), Key: key(i), Token: got[i]}})
	}
	for i := range waiters { // each waiter has its own key and owner label
		c := locks.Command{Op: locks.OpAcquire, Ref: uint64(i), Key: key(i), Origin: &locks.Origin{Owner: fmt.Sprint("job-", i)}}
		sessions[i%owners].Do([]locks.Command{c})
	}
	for i := range poolSlots {
		c := locks.Command{Op: locks.OpAcquire, Key: []byte("pool"), Slots: poolSlots, Lease: time.Hour}
		sessions[i%owners].Do([]locks.Command{c})
	}
	fillHistory(n.History(), n.Now(), key)
	time.Sleep(waitgraph.MinAge) // deadlock detection ignores more recent waits
	server, err := web.New(web.Config{Node: n, UI: ui.Config{Mode: ui.Full}})
	if err != nil {
		b.Fatal(err)
	}
	for _, page := range []string{"/", "/ui/locks", "/ui/locks?sort=held_for", "/ui/locks?sort=owner", "/ui/locks?q=*77*",
		"/ui/locks?prefix=app/", "/ui/lock?key=pool", "/v1/history?slot=3",
		"/ui/lock?key=none", "/ui/owner?name=job-7", "/v1/owner?name=host-1/bench", "/v1/deadlocks", "/v1/history?owner=none", "/v1/hot-keys"} {
		b.Run(page, func(b *testing.B) {
			b.ReportAllocs()
			defer probeLockLatency(b, n)()
			var began, ended syscall.Rusage
			syscall.Getrusage(0, &began)
			defer func() {
				syscall.Getrusage(0, &ended)
				b.ReportMetric(float64(ended.Utime.Nano()-began.Utime.Nano()+ended.Stime.Nano()-began.Stime.Nano())/1e6/float64(b.N), "cpu-ms/op")
			}()
			for b.Loop() {
				w := httptest.NewRecorder()
				server.Handler().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+page, nil))
				if w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

// fillHistory fills every history class with records of distinct keys.
func fillHistory(store *history.Store, now locks.Time, key func(int) []byte) {
	kinds := []locks.Ending{
		{Token: 1, Reason: locks.ByRelease}, {Token: 1, Reason: locks.ByRelease, Waited: time.Millisecond},
		{Token: 1, Reason: locks.ByRelease, Waited: time.Second}, {Token: 1, Reason: locks.ByRelease, Waited: time.Minute},
		{Token: 1, Reason: locks.ByExpiry}, {Reason: locks.ByTimeout, Waited: time.Second},
	}
	for i := range 600_000 {
		var batch history.Batch
		end := kinds[i%len(kinds)]
		end.Key, end.At, end.Origin = key(i), now, &locks.Origin{Owner: "host-1/bench", Remote: "10.0.3.17:50122"}
		batch.Add(&end)
		store.Add(batch)
	}
}

// probeLockLatency times an acquire and release every millisecond. stop ends it and reports the
// p99.
func probeLockLatency(b *testing.B, n *node.Node) (stop func()) {
	var took []time.Duration
	var done atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		got, key := make(tokensByRef, 1), []byte("probe")
		s := n.Open(locks.Origin{}, got)
		defer s.Close()
		for ; len(took) == 0 || !done.Load(); time.Sleep(time.Millisecond) {
			began := time.Now()
			s.Do([]locks.Command{{Op: locks.OpAcquire, Key: key}})
			s.Do([]locks.Command{{Op: locks.OpRelease, Key: key, Token: got[0]}})
			took = append(took, time.Since(began))
		}
	})
	return func() {
		done.Store(true)
		wg.Wait()
		slices.Sort(took)
		b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "lock-p99-ms")
	}
}
