package runcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
	"holdfast/cmd/holdfast/internal/supervise"
)

// roundTrip is on a fake clock, so the time that a call takes counts its round trips.
const roundTrip = 10 * time.Millisecond

// distantConn delivers each write after roundTrip.
type distantConn struct {
	net.Conn
	lastWritten chan struct{} // closed once all writes so far are delivered
}

func (c *distantConn) Write(b []byte) (int, error) {
	data, previous, written := bytes.Clone(b), c.lastWritten, make(chan struct{})
	c.lastWritten = written
	time.AfterFunc(roundTrip, func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		c.Conn.Write(data)
	})
	return len(b), nil
}

// distantClient returns a client that is connected to server.
func distantClient(t *testing.T, server *holdfasttest.Server) *client.Client {
	c := server.Client(client.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := server.Dial(ctx, network, addr)
		return &distantConn{Conn: nc}, err
	}))
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestNamingHoldersTakesOneRoundTrip(t *testing.T) {
	for name, tc := range map[string]struct {
		owner       string
		stall, took time.Duration
		named       int
	}{
		"one key":     {"first", 0, roundTrip, 1},
		"no label":    {"", 0, roundTrip, 1},
		"no response": {"first", time.Hour, 900 * time.Millisecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, flags := holdfasttest.New(t), &lockcmd.Flags{Lease: time.Minute}
				if _, err := server.Client(client.WithOwner(tc.owner)).Acquire(t.Context(), "a"); err != nil {
					t.Fatal(err)
				}
				c := distantClient(t, server)
				_, taken := flags.Acquire(t.Context(), c, "a")
				server.SetDelay(tc.stall)
				began := time.Now()
				explainer := lockcmd.NewWaitExplainer(cli.NewApp("test", nil, io.Discard, io.Discard), flags)
				err := explainer.NameHolders(t.Context(), c, taken)
				if named := strings.Count(err.Error(), " is held by "); named != tc.named || time.Since(began) != tc.took {
					t.Errorf("%q after %v; want %d holders after %v", err, time.Since(began), tc.named, tc.took)
				}
			})
		})
	}
}

// newDistantRun returns a runner for that many keys, which are in ascending order.
func newDistantRun(t *testing.T, keys int, wait time.Duration) (*keysFixture, *client.Client) {
	f, _ := newKeysFixture(t, supervise.OnLostTerm)
	f.keys, f.losses = nil, make(chan error, keys)
	for i := range keys {
		f.keys = append(f.keys, fmt.Sprintf("key/%03d", i))
	}
	f.flags.lock.Wait = wait
	return f, distantClient(t, f.server)
}

func (f *keysFixture) take(key string) *client.Lock {
	l, err := f.server.Client().Acquire(f.t.Context(), key)
	if err != nil {
		f.t.Fatal(err)
	}
	return l
}

func TestRoundTripsForFreeKeys(t *testing.T) {
	for _, tc := range []struct {
		keys int
		wait time.Duration
		want time.Duration
	}{{1, -1, 1}, {64, -1, 2}, {64, time.Minute, 2}, {300, -1, 4}, {5, 0, 5}} {
		synctest.Test(t, func(t *testing.T) {
			f, c := newDistantRun(t, tc.keys, tc.wait)
			began := time.Now()
			if err := f.acquire(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			if got := time.Since(began) / roundTrip; got != tc.want || len(f.locks) != tc.keys {
				t.Errorf("%d of %d keys with the wait %v took %d round trips; want %d", len(f.locks), tc.keys, tc.wait, got, tc.want)
			}
			f.abandon(t.Context())
			f.wantAllFree()
		})
	}
}

func TestOnlyEarlierKeysAreHeldDuringAWait(t *testing.T) {
	const keys = 8
	for taken := range keys {
		for _, freed := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				f, c := newDistantRun(t, keys, 2*shortLease)
				other, acquired := f.take(f.keys[taken]), make(chan error)
				go func() { acquired <- f.acquire(t.Context(), c) }()
				time.Sleep(time.Second)
				for i, key := range f.keys {
					if held := len(f.server.Holders(key)) > 0; held != (i <= taken) {
						t.Errorf("during the wait for key %d, key %d is held: %t", taken, i, held)
					}
				}
				if freed {
					other.Release(t.Context())
				}
				if err := <-acquired; (err == nil) != freed || (freed && len(f.locks) != keys) {
					t.Errorf("key %d is freed: %t; %d locks, error %v", taken, freed, len(f.locks), err)
				}
				other.Release(t.Context())
				f.abandon(t.Context())
				f.wantAllFree()
			})
		}
	}
}

func TestWaitEndsWhileLaterKeysAreUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := newDistantRun(t, 8, time.Second/2)
		time.AfterFunc(roundTrip+roundTrip/2, func() { f.server.SetDelay(time.Hour) })
		began := time.Now()
		err := f.acquire(t.Context(), c)
		if exitCodeOf(err) != cli.ExitNotAcquired || time.Since(began) > 2500*time.Millisecond { // a second each for the node and the rollback
			t.Errorf("error %v after %v", err, time.Since(began))
		}
		f.server.SetDelay(0)
		f.abandon(t.Context())
		lockcmd.AwaitCleanups(c, nil)
		f.wantAllFree()
	})
}

func TestLaterKeysAreReleasedIfAnEarlierOneIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := newDistantRun(t, 8, -1)
		f.flags.lock.Lease, f.flags.minLease = 0, time.Hour // so each grant needs an extension, while later ones wait
		time.AfterFunc(4*roundTrip+roundTrip/2, func() { f.server.Expire(f.keys[0]) })
		if err := f.acquire(t.Context(), c); exitCodeOf(err) != cli.ExitNotAcquired {
			t.Errorf("error %v", err)
		}
		f.abandon(t.Context())
		if !lockcmd.AwaitCleanups(c, nil) {
			t.Error("a grant is not accounted for")
		}
		f.wantAllFree()
	})
}
