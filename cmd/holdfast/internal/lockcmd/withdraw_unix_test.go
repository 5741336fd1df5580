//go:build unix

package lockcmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/wire"
)

const unconfirmed = "; no server has confirmed the cancellation, so the key may stay held for one lease"

// abandonAcquire returns a client that has given up an acquire at a hung server.
func abandonAcquire(t *testing.T, server *holdfasttest.Server, releaseRetry time.Duration) *client.Client {
	c := server.Client(client.WithReleaseRetry(releaseRetry, min(releaseRetry, 200*time.Millisecond)))
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	server.SetDelay(time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(time.Millisecond, cancel)
	if _, err := c.Acquire(ctx, "job"); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	return c
}

func TestOnlyALaterTerminationSignalEndsAWithdrawal(t *testing.T) {
	const early, late, limit = 499 * time.Millisecond, 500 * time.Millisecond, 5 * time.Second
	for sig, endIfLate := range map[syscall.Signal]time.Duration{
		syscall.SIGHUP: late, syscall.SIGINT: late, syscall.SIGQUIT: late, syscall.SIGTERM: late,
		syscall.SIGUSR1: limit, syscall.SIGUSR2: limit, syscall.SIGALRM: limit, syscall.SIGWINCH: limit,
	} {
		for at, want := range map[time.Duration]time.Duration{early: limit, late: endIfLate} {
			synctest.Test(t, func(t *testing.T) {
				c := abandonAcquire(t, holdfasttest.New(t), time.Minute)
				signals := make(chan os.Signal, 1)
				time.AfterFunc(at, func() { signals <- sig })
				began := time.Now()
				if confirmed := AwaitCleanups(c, signals); confirmed || time.Since(began) != want {
					t.Errorf("%s after %v: confirmed: %t, after %v; want false, after %v", cli.SignalName(sig), at, confirmed, time.Since(began), want)
				}
			})
		}
	}
}

func TestWithdrawalWaitsAfterAnyFailure(t *testing.T) {
	interrupt := &cli.SignalError{Signal: syscall.SIGINT}
	const ownTicket = ": if the ticket was granted, the key may stay held for one lease"
	for name, c := range map[string]struct {
		err          error
		ticket, hung bool
		releaseRetry time.Duration
		added        string
	}{
		"signal":                  {err: cli.ExitWith(130, interrupt), added: ": withdrawn"},
		"signal, hung":            {err: cli.ExitWith(130, interrupt), hung: true, added: unconfirmed},
		"signal, client gives up": {err: cli.ExitWith(130, interrupt), hung: true, releaseRetry: time.Millisecond, added: unconfirmed},
		"signal, ticket":          {err: cli.ExitWith(130, interrupt), ticket: true, added: ownTicket},
		"signal, ticket, hung":    {err: cli.ExitWith(130, interrupt), ticket: true, hung: true, added: ownTicket},
		"end of the wait":         {err: cli.ExitTaken(client.ErrNotAcquired)},
		"end of the wait, ticket": {err: cli.ExitTaken(client.ErrNotAcquired), ticket: true},
		"end of the wait, hung":   {err: cli.ExitWith(cli.ExitNotAcquired, client.ErrNotAcquired), hung: true, added: unconfirmed},
		"outage":                  {err: client.ErrNoActive},
	} {
		for _, wait := range []time.Duration{-1, 0, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				server := holdfasttest.New(t)
				abandoned := abandonAcquire(t, server, cmp.Or(c.releaseRetry, time.Minute))
				if !c.hung {
					time.AfterFunc(2*time.Second, func() { server.SetDelay(0) })
				}
				flags := &Flags{Wait: wait}
				if c.ticket {
					flags.ticket = new(wire.Ticket)
				}
				want := c.err.Error() + c.added
				if got := Withdraw(abandoned, flags, nil, c.err); got.Error() != want {
					t.Errorf("%s, wait %v: %q; want %q", name, wait, got, want)
				}
				if !c.hung && len(server.Holders("job")) > 0 {
					t.Errorf("%s, wait %v: the late grant is still held", name, wait)
				}
			})
		}
	}
}

// A run with several keys has received the earlier ones.
func TestWithdrawalAccountsForEveryGrant(t *testing.T) {
	for state, want := range map[string]bool{"held": false, "released": true, "lost": true} {
		synctest.Test(t, func(t *testing.T) {
			server := holdfasttest.New(t)
			c := server.Client()
			lock, err := c.Acquire(t.Context(), "job")
			if err != nil {
				t.Fatal(err)
			}
			switch state {
			case "released":
				lock.Release(t.Context())
			case "lost":
				server.Expire("job")
				<-lock.Context().Done()
			}
			synctest.Wait()
			if got := AwaitCleanups(c, nil); got != want {
				t.Errorf("%s: confirmed: %t", state, got)
			}
		})
	}
}
