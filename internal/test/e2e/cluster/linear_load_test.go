//go:build linux

package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"github.com/anishathalye/porcupine"
)

// recordedLoad has clients on every transport compete for a few keys, and records what they observe.
type recordedLoad struct {
	t         *testing.T
	cluster   *testCluster
	startedAt time.Time
	stop      func()
	clients   []*recordingClient

	// generation is part of every key. Using fresh keys for each fault prevents the unanswered
	// requests of one fault from excusing a wrong refusal during the next.
	generation atomic.Int64
	diskIsFull atomic.Bool // new keys may be refused as over a limit

	mu           sync.Mutex
	histories    map[string][]porcupine.Operation // by key
	semaphores   map[string][]porcupine.Operation // by key
	grantsByNode map[*node]int
}

// recordingClient uses whichever node claims to be active.
type recordingClient struct {
	load   *recordedLoad
	id     int
	dial   dialTransport
	grants atomic.Int64

	node     *node // nil = not connected
	lockConn lockTransport
	readConn httpTransport
}

// requestTimeout is below the failure-detection timeout, so that a leader that is cut off keeps getting requests.
const requestTimeout = 400 * time.Millisecond

func startRecordedLoad(t *testing.T, s *testCluster) *recordedLoad {
	l := &recordedLoad{t: t, cluster: s, startedAt: time.Now(), histories: map[string][]porcupine.Operation{}, grantsByNode: map[*node]int{}}
	l.semaphores = map[string][]porcupine.Operation{}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(l.stop)
	for _, dial := range transports {
		for range 3 {
			c := &recordingClient{load: l, id: len(l.clients), dial: dial}
			l.clients = append(l.clients, c)
			running.Go(func() { c.run(ctx) })
		}
	}
	l.awaitGrants()
	return l
}

func (l *recordedLoad) now() int64 { return int64(time.Since(l.startedAt)) }

// awaitGrants returns once every client has had further grants.
func (l *recordedLoad) awaitGrants() {
	l.t.Helper()
	var before []int64
	for _, c := range l.clients {
		before = append(before, c.grants.Load())
	}
	for i, c := range l.clients {
		harness.Poll(l.t, "grants to every client", func() bool { return c.grants.Load() >= before[i]+3 })
	}
}

func (l *recordedLoad) grantsOf(n *node) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grantsByNode[n]
}

// violations stops the clients and returns the histories that are not linearizable, by key.
func (l *recordedLoad) violations() map[string]porcupine.LinearizationInfo {
	l.stop()
	found, counts, semaphoreCounts := map[string]porcupine.LinearizationInfo{}, map[observationKind]int{}, map[string]int{}
	note := func(key string, result porcupine.CheckResult, info porcupine.LinearizationInfo) {
		switch result {
		case porcupine.Illegal:
			found[key] = info
		case porcupine.Unknown:
			l.t.Errorf("the check of %s timed out", key)
		}
	}
	for key, history := range l.histories {
		result, info := checkLinearizable(history)
		note(key, result, info)
		for _, op := range history {
			counts[op.Input.(observation).kind]++
		}
	}
	for key, history := range l.semaphores {
		result, info := checkSemaphore(history)
		note(key, result, info)
		for _, op := range history {
			semaphoreCounts[op.Input.(semaphoreStep).status]++
		}
	}
	l.t.Logf("%d of %d keys are not linearizable; observed %v, and on semaphores %v", len(found), len(l.histories)+len(l.semaphores), counts, semaphoreCounts)
	return found
}

func (c *recordingClient) run(ctx context.Context) {
	defer c.disconnect()
	for ; ctx.Err() == nil; sleepCtx(ctx, randomDuration(c.load.cluster.rand, 10*time.Millisecond)) {
		key := fmt.Sprintf("k%d-%d", c.load.generation.Load(), c.load.cluster.rand.IntN(4))
		switch n := c.load.cluster.rand.IntN(26); {
		case n == 0:
			c.disconnect()
		case n < 3: // this also frees keys whose grant response was lost
			if token := c.send(ctx, lockRequest{Op: "read", Key: key}).token; token != 0 {
				c.send(ctx, lockRequest{Op: "release", Key: key, Token: token})
			}
		case n < 8:
			c.send(ctx, lockRequest{Op: "read", Key: key})
		case n >= 20:
			c.useSemaphore(ctx)
		case n < 14:
			c.acquireAndRelease(ctx, lockRequest{Key: key, Try: true})
		default:
			c.acquireAndRelease(ctx, lockRequest{Key: key, Wait: 0.05})
		}
	}
}

func (c *recordingClient) acquireAndRelease(ctx context.Context, r lockRequest) {
	r.Op, r.Ticket, r.Lease = "acquire", randomTicket(), longLease.Seconds()
	if got := c.send(ctx, r); got.kind == sawGrant {
		c.grants.Add(1)
		sleepCtx(ctx, randomDuration(c.load.cluster.rand, 10*time.Millisecond))
		c.send(ctx, lockRequest{Op: "extend", Key: r.Key, Token: got.token, Lease: r.Lease})
		c.send(ctx, lockRequest{Op: "release", Key: r.Key, Token: got.token})
	}
}

var (
	kindOfStatus = map[string]observationKind{
		"granted": sawGrant, "not-granted": sawRefusal, "released": sawRelease, "extended": sawHolder,
		"not-holder": sawNotHolder, "held": sawHolder, "free": sawFree,
	}
	kindOfUnanswered = map[string]observationKind{"acquire": unansweredAcquire, "release": unansweredRelease}
)

// send repeats a request until it gets a response, and records every attempt.
func (c *recordingClient) send(ctx context.Context, r lockRequest) observation {
	for first, repeat := c.load.now(), false; ctx.Err() == nil; sleepCtx(ctx, 4*redialDelay) {
		if c.node == nil && c.connect(ctx) != nil {
			continue
		}
		sent, diskWasFull := c.load.now(), c.load.diskIsFull.Load()
		got, err := c.sendOnce(ctx, r)
		if repeat && c.mayHaveRunTwice(r, sent) {
			c.record(r.Key, observation{kind: unansweredAcquire}, sent, sent)
		}
		repeat = true
		if err != nil || got.status == "cancelled" { // cancelled by an earlier attempt that arrived late
			if kind, changes := kindOfUnanswered[r.Op]; changes {
				c.record(r.Key, observation{kind, r.Token}, sent, sent)
			}
			c.disconnect()
			continue
		}
		if c.load.isRefusedForDisk(r, got, diskWasFull) {
			continue
		}
		seen := observation{kindOfStatus[got.status], max(got.token, r.Token)}
		switch seen.kind {
		case "":
			c.load.t.Errorf("%+v: %s", r, got.status)
		case sawGrant: // the ticket may have found the grant of an earlier attempt
			sent = first
		}
		c.record(r.Key, seen, sent, c.load.now())
		return seen
	}
	return observation{}
}

// isRefusedForDisk reports whether an acquire has met the limit of a disk that the test has filled. It is
// repeated and not recorded, so the history fails if it has changed the key.
func (l *recordedLoad) isRefusedForDisk(r lockRequest, got lockResult, wasFullWhenSent bool) bool {
	return r.Op == "acquire" && got.status == "limit" && (wasFullWhenSent || l.diskIsFull.Load())
}

// mayHaveRunTwice reports whether the node may have taken a repeat for a late copy. Over HTTP and
// WebSocket it then withholds the grant, and runs the acquire again after a delay. If another client
// reads and releases that grant meanwhile, the first run is an acquire without a response.
func (c *recordingClient) mayHaveRunTwice(r lockRequest, sent int64) bool {
	const lateAcquireDelay = 250 * time.Millisecond // as in package node
	_, native := c.lockConn.(nativeTransport)
	return r.Op == "acquire" && !native && time.Duration(c.load.now()-sent) >= lateAcquireDelay
}

func (c *recordingClient) sendOnce(ctx context.Context, r lockRequest) (lockResult, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if r.Op != "read" {
		return c.lockConn.do(ctx, r)
	}
	switch view, err := c.readConn.call(ctx, "/v1/lock?key="+r.Key, nil); {
	case view.Code != "" || len(view.Holders) > 1:
		return lockResult{status: fmt.Sprintf("%+v", view)}, err
	case len(view.Holders) == 1:
		return lockResult{status: "held", token: view.Holders[0].Token}, err
	default:
		return lockResult{status: "free"}, err
	}
}

func (c *recordingClient) record(key string, o observation, sent, answered int64) {
	l := c.load
	l.mu.Lock()
	defer l.mu.Unlock()
	l.histories[key] = append(l.histories[key], porcupine.Operation{ClientId: c.id, Input: o, Call: sent, Return: answered})
	if o.kind == sawGrant {
		l.grantsByNode[c.node]++
	}
}

func (c *recordingClient) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	n := c.load.cluster.randomNode()
	c.readConn = newHTTPTransport(n)
	_, err := c.readConn.call(ctx, "/active", nil)
	if err == nil {
		c.lockConn, err = c.dial(ctx, n)
	}
	if err != nil {
		c.readConn.close()
		return err
	}
	c.node = n
	return nil
}

func (c *recordingClient) disconnect() {
	if c.node != nil {
		c.lockConn.close()
		c.readConn.close()
		c.node = nil
	}
}
