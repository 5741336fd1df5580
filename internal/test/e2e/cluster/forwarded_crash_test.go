//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"holdfast/client"
)

// staggeredConn reports its end only on Read, and at least 100 ms after the others that share its mutex.
type staggeredConn struct {
	net.Conn
	ending *sync.Mutex
}

func (c staggeredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		c.ending.Lock()
		defer c.ending.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
	return n, err
}

func (c staggeredConn) Write(b []byte) (int, error) {
	c.Conn.Write(b)
	return len(b), nil
}

func staggeredDialer() client.Dialer {
	ending := new(sync.Mutex)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return staggeredConn{nc, ending}, nil
	}
}

// The active node of a cluster with authentication and limits crashes. The client has the address of
// one node, and sees its two connections end one after the other.
func TestWaitersSurviveACrashWhoseDropsAreStaggered(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"priority", "raft"} {
		for _, route := range []string{"direct", "forwarded"} {
			t.Run(mode+"/"+route, func(t *testing.T) {
				t.Parallel()
				const token, waiters = "an-auth-token-for-tests", 4
				s := newCluster(t, 3, "HOLDFAST_CLUSTER_MODE="+mode, noFailback,
					"HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_AUTH_TOKEN="+token,
					fmt.Sprint("HOLDFAST_MAX_WAITERS_PER_KEY=", waiters), "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100")
				s.httpClient.Transport = authRoundTripper{s.httpClient.Transport, token}
				s.assignDataDirs()
				active := s.startStoppedNodes()
				entry, follow := active, client.FollowAny
				if route == "forwarded" {
					entry, follow = s.nodesExcept(active)[1], client.FollowConfigured
				}
				c, err := client.New([]string{entry.nativeAddr()}, client.WithAuthToken(token), client.WithFollow(follow), client.WithDialer(staggeredDialer()))
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				holder, err := c.Acquire(timeoutContext(t), "queue", client.WithLease(longLease))
				if err != nil {
					t.Fatal(err)
				}
				type outcome struct {
					lock *client.Lock
					err  error
				}
				outcomes := make(chan outcome, waiters)
				for i := range waiters {
					go func() { // with a deadline, it would retry through any number of drops
						l, err := c.Acquire(t.Context(), "queue", client.WithLease(longLease))
						outcomes <- outcome{l, err}
					}()
					active.awaitState("the waiter", func(st nodeState) bool { return st.Waiters == i+1 })
				}
				s.awaitReplicated(active)

				active.kill()

				for range waiters {
					if err := holder.Release(timeoutContext(t)); err != nil {
						t.Fatal(err)
					}
					select {
					case next := <-outcomes:
						if next.err != nil {
							t.Fatal(next.err)
						}
						if next.lock.Token() <= holder.Token() {
							t.Errorf("token %d after %d", next.lock.Token(), holder.Token())
						}
						holder = next.lock
					case <-timeoutContext(t).Done():
						t.Fatal("no waiter was granted")
					}
				}
			})
		}
	}
}
