//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// A client reaches a cluster with authentication and limits only through a forwarding standby.
func TestSwitchoverBehindAForwardingStandby(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			const token = "an-auth-token-for-tests"
			s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback,
				"HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_AUTH_TOKEN="+token,
				"HOLDFAST_MAX_WAITERS_PER_KEY=1", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=1000")
			s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, token}
			s.assignDataDirs()
			former := s.startStoppedNodes()
			standbys := s.nodesExcept(former)
			f := forwardedClient{t: t, active: standbys[0], standby: standbys[1]}
			var err error
			f.client, err = client.New([]string{f.standby.nativeAddr()}, client.WithAuthToken(token), client.WithFollow(client.FollowConfigured))
			if err != nil {
				t.Fatal(err)
			}
			defer f.client.Close()
			plain, bound, forced := f.acquire("plain"), f.acquire("bound", client.BoundToConnection()), f.acquire("forced")

			former.switchOver(f.active.name)
			f.active.awaitRole("active")
			fresh := f.acquire("fresh") // the client has reached the new active node
			f.checkShortWait(plain.Key())
			f.checkLossPrecedesGrant(forced) // the new active node has no connection to notify
			f.checkLossPrecedesGrant(fresh)
			f.checkLeadCampaignsAgain()
			for _, l := range []*client.Lock{plain, bound} {
				if err := l.Extend(timeoutContext(t), longLease); err != nil {
					t.Errorf("after the switchover: %v", err)
				}
			}
		})
	}
}

// forwardedClient is a client that connects only to standby.
type forwardedClient struct {
	t               *testing.T
	client          *client.Client
	active, standby *node // after the switchover
}

func (f forwardedClient) acquire(key string, opts ...client.AcquireOption) *client.Lock {
	f.t.Helper()
	l, err := f.client.Acquire(timeoutContext(f.t), key, append(opts, client.WithLease(longLease))...)
	if err != nil {
		f.t.Fatal(err)
	}
	return l
}

func (f forwardedClient) forceRelease(l *client.Lock) {
	f.t.Helper()
	form := url.Values{"key": {l.Key()}, "token": {fmt.Sprint(l.Token())}, "reason": {"test"}}
	r, err := f.standby.cluster.httpClient.PostForm(f.standby.url()+"/v1/admin/force-release", form)
	if err != nil {
		f.t.Fatal(err)
	}
	r.Body.Close()
	if r.StatusCode != http.StatusOK {
		f.t.Fatalf("force the release of %s: %s", l.Key(), r.Status)
	}
}

func (f forwardedClient) checkShortWait(busyKey string) {
	began := time.Now()
	_, err := f.client.Acquire(timeoutContext(f.t), busyKey, client.WithWait(100*time.Millisecond))
	if !errors.Is(err, client.ErrNotAcquired) || errors.Is(err, client.ErrNoActive) {
		f.t.Errorf("a short wait for a busy key: %v", err)
	}
	harness.AtMost(f.t, "a wait of 100 ms", time.Since(began), 800*time.Millisecond)
}

func (f forwardedClient) checkLossPrecedesGrant(old *client.Lock) {
	ctx, oldCtx := timeoutContext(f.t), old.Context()
	done := make(chan error, 1)
	go func() {
		l, err := f.client.Acquire(ctx, old.Key())
		if err == nil && (oldCtx.Err() == nil || l.Err() != nil || l.Token() <= old.Token()) {
			err = fmt.Errorf("got token %d (%v) after token %d (%v)", l.Token(), l.Err(), old.Token(), old.Err())
		}
		done <- err
	}()
	f.active.awaitState("the waiter", func(st nodeState) bool { return st.Waiters == 1 })
	_, err := f.client.Acquire(ctx, old.Key())
	if refusal, ok := errors.AsType[*client.ServerError](err); !ok || refusal.Code != wire.CodeLimit {
		f.t.Errorf("a waiter above the limit: %v", err)
	}
	if err := old.Err(); err != nil {
		f.t.Errorf("before the forced release: %v", err)
	}
	f.forceRelease(old)
	if err := <-done; err != nil {
		f.t.Errorf("the client's own waiter for %s: %v", old.Key(), err)
	}
}

// checkLeadCampaignsAgain lets a leader lose its own lock, and return the loss of another one.
func (f forwardedClient) checkLeadCampaignsAgain() {
	terms := 0
	err := f.client.Lead(timeoutContext(f.t), "leader", func(ctx context.Context, own *client.Lock) error {
		if terms++; terms > 1 {
			return nil
		}
		return f.client.Do(ctx, "job", func(jobCtx context.Context, job *client.Lock) error {
			f.forceRelease(job)
			<-jobCtx.Done()
			f.forceRelease(own)
			<-ctx.Done()
			return job.Err()
		})
	})
	if err != nil || terms != 2 {
		f.t.Errorf("Lead returned %v after %d terms, want nil after 2", err, terms)
	}
}
