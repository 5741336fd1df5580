package lockcmd

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/supervise"
)

const (
	// withdrawTimeout is the client's release retry time.
	withdrawTimeout = 5 * time.Second
	// minWithdrawTime is how long a withdrawal ignores signals.
	// Some supervisors, such as timeout(1), send their signal twice.
	minWithdrawTime      = 500 * time.Millisecond
	withdrawPollInterval = 5 * time.Millisecond
)

// Withdraw waits until c has cleaned up after the acquire that failed with err, because closing c would
// leave a late grant held. It adds the outcome to err.
func Withdraw(c *client.Client, f *Flags, signals <-chan os.Signal, err error) error {
	confirmed := AwaitCleanups(c, signals)
	exit, ok := errors.AsType[*cli.ExitError](err)
	_, interrupted := errors.AsType[*cli.SignalError](err)
	switch {
	case !ok:
	case interrupted && f.ticket != nil:
		exit.Err = fmt.Errorf("%w: if the ticket was granted, the key may stay held for one lease", exit.Err)
	case !confirmed:
		exit.Err = fmt.Errorf("%w; no server has confirmed the cancellation, so the key may stay held for one lease", exit.Err)
	case interrupted:
		exit.Err = fmt.Errorf("%w: withdrawn", exit.Err)
	}
	return err
}

// AwaitCleanups reports whether c is known to have left nothing on the server. It waits for that until
// withdrawTimeout has passed or a signal arrives.
func AwaitCleanups(c *client.Client, signals <-chan os.Signal) bool {
	began, timeout := time.Now(), time.After(withdrawTimeout)
	for c.Status().Cleanups > 0 {
		select {
		case <-time.After(withdrawPollInterval):
		case sig := <-signals:
			if supervise.Signal(sig.(syscall.Signal)).AsksToStop() && time.Since(began) >= minWithdrawTime {
				return false
			}
		case <-timeout:
			return false
		}
	}
	n := c.Status().Counters
	return n.LeftToLeases == 0 && n.Releases+n.Lost >= n.Grants
}
