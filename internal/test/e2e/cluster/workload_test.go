//go:build linux

package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

const (
	contendedKeys     = 4                     // number of keys that all workers compete for
	workerInterval    = 20 * time.Millisecond // between a worker's operations, to leave CPU time for the nodes
	longLease         = 10 * time.Minute      // outlasts any test
	longHeldPerClient = 5                     // locks that each client holds for the whole test
)

// workload runs clients of every kind against a cluster and records their history.
type workload struct {
	*history
	t           *testing.T
	cluster     *testCluster
	clients     []loadClient
	clientNames []string
	lease       time.Duration // of the short-lived locks
	cancel      context.CancelFunc
	ctx         context.Context
	workers     sync.WaitGroup
	longHeld    []longHeldLock
}

// longHeldLock is a lock that is held for the whole test.
type longHeldLock struct {
	grant *grantRecord
	hold  heldLock
}

// startLoad acquires the long-held locks and starts the workers. lease applies to the short-lived
// locks, and so limits how long a key stays blocked if a crash loses a release.
func startLoad(t *testing.T, s *testCluster, lease time.Duration) *workload {
	t.Helper()
	l := &workload{history: newHistory(), t: t, cluster: s, lease: lease}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	t.Cleanup(l.stopClients)
	for i := range 2 {
		l.addClient(fmt.Sprintf("raw%d", i), newNativeClient(l.history, s, fmt.Sprintf("raw%d", i)))
		l.addClient(fmt.Sprintf("http%d", i), newHTTPClient(l.history, s, fmt.Sprintf("http%d", i)))
		p, err := newGoClient(l.history, s, fmt.Sprintf("go%d", i))
		if err != nil {
			t.Fatal(err)
		}
		l.addClient(fmt.Sprintf("go%d", i), p)
	}
	l.acquireLongHeldLocks()
	for i, p := range l.clients {
		for j := range 6 {
			l.workers.Go(func() { l.runWorker(fmt.Sprintf("%s.%d", l.clientNames[i], j), p, i+j) })
		}
	}
	l.awaitGrants(t, 100)
	return l
}

func (l *workload) addClient(name string, p loadClient) {
	l.clients, l.clientNames = append(l.clients, p), append(l.clientNames, name)
}

func (l *workload) acquireLongHeldLocks() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.ctx, harness.Timeout)
	defer cancel()
	for i, p := range l.clients {
		for j := range longHeldPerClient {
			a, h, err := p.acquire(ctx, fmt.Sprintf("standing/%s/%d", l.clientNames[i], j), longLease)
			if err != nil {
				l.t.Fatalf("%s: acquire a long-held lock: %v", l.clientNames[i], err)
			}
			l.recordGrant(a)
			l.longHeld = append(l.longHeld, longHeldLock{a, h})
		}
	}
}

// runWorker acquires and releases keys, alternating between a contended key and a private one.
func (l *workload) runWorker(name string, p loadClient, seed int) {
	tick := time.NewTicker(workerInterval)
	defer tick.Stop()
	for i := seed; ; i++ {
		select {
		case <-l.ctx.Done():
			return
		case <-tick.C:
		}
		key := fmt.Sprintf("own/%s/%d", name, i%50)
		if i%2 == 0 {
			key = fmt.Sprintf("contested/%d", i/2%contendedKeys)
		}
		l.acquireAndRelease(name, p, key, i)
	}
}

// acquireAndRelease acquires and releases one lock. Depending on i, it also extends the lock or
// releases it twice.
func (l *workload) acquireAndRelease(name string, p loadClient, key string, i int) {
	a, h, err := p.acquire(l.ctx, key, l.lease)
	if err != nil {
		l.reportUnlessStopped(name, "acquire "+key, err)
		return
	}
	a.client = name
	l.recordGrant(a)
	if i%4 == 0 {
		l.sendAndRecord(name, a, false, l.lease, func() (bool, bool, error) { return h.extend(l.ctx, l.lease) })
	}
	l.markReleased(a)
	known := l.sendAndRecord(name, a, true, 0, func() (bool, bool, error) { return h.release(l.ctx) })
	if r, raw := h.(*nativeHold); raw && known && i%8 == 0 { // only if the outcome of the first release is known
		l.sendAndRecord(name, a, true, 0, func() (bool, bool, error) { return r.release(l.ctx) })
	}
}

// sendAndRecord runs an extend or a release and records the result. It returns false if the outcome
// is unknown, typically because the workload was stopped.
func (l *workload) sendAndRecord(name string, a *grantRecord, release bool, lease time.Duration, send func() (bool, bool, error)) (known bool) {
	v := tokenResult{key: a.key, token: a.token, isRelease: release, lease: lease, sentAt: l.now()}
	var err error
	if v.wasHeld, v.retried, err = send(); err != nil {
		l.reportUnlessStopped(name, "release or extend "+a.key, err)
		return false
	}
	v.answeredAt = l.now()
	l.recordResult(v)
	return true
}

func (l *workload) reportUnlessStopped(name, what string, err error) {
	if l.ctx.Err() == nil {
		l.recordError(name, "%s: %v", what, err)
	}
}

// extendLongHeldLocks extends every long-held lock and records the results, so that the checker
// detects a lost one.
func (l *workload) extendLongHeldLocks() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	for _, s := range l.longHeld {
		v := tokenResult{key: s.grant.key, token: s.grant.token, lease: longLease, sentAt: l.now()}
		var err error
		if v.wasHeld, v.retried, err = s.hold.extend(ctx, longLease); err != nil {
			l.recordError(s.grant.client, "extend %s: %v", s.grant.key, err)
			continue
		}
		v.answeredAt = l.now()
		l.recordResult(v)
	}
}

// stopClients stops the clients and waits for their goroutines.
func (l *workload) stopClients() {
	l.cancel()
	l.workers.Wait()
	for _, p := range l.clients {
		p.close()
	}
	l.clients = nil
}

// finishAndCheck waits for 300 more grants, extends the long-held locks, stops the clients, and
// checks the history.
func (l *workload) finishAndCheck() {
	l.t.Helper()
	l.awaitGrants(l.t, 300)
	l.extendLongHeldLocks()
	l.stopClients()
	l.check(l.t)
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, e := range l.errors {
		if i == 10 {
			l.t.Error("and more")
			break
		}
		l.t.Errorf("a client failed: %s", e)
	}
}
