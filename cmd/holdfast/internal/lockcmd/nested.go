package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/display"
)

// EnvRunHolds lists the locks of all enclosing runs, each as a line from DescribeHold.
const EnvRunHolds = "_HOLDFAST_RUN_HOLDS"

// runHoldFormat has the fields of runHold. Only the line of a pool goes on with a resource.
const runHoldFormat = "%d %d %t %q"

// runHold is a lock that an enclosing run had when it started its command.
type runHold struct {
	pid      int
	token    uint64
	shared   bool
	key      string
	resource string
}

// DescribeHold returns the line of EnvRunHolds for a lock that this process has acquired with these
// flags. A semaphore has none, because its other slots can become free.
func (f *Flags) DescribeHold(lock *client.Lock) string {
	if f.Slots > 1 {
		return ""
	}
	line := fmt.Sprintf(runHoldFormat, os.Getpid(), lock.Token(), f.shared, lock.Key())
	if f.Resource != "" {
		line += fmt.Sprintf(" %q", lock.Resource())
	}
	return line + "\n"
}

// parseRunHolds skips the lines that it cannot read.
func parseRunHolds(text string) (holds []runHold) {
	for line := range strings.Lines(text) {
		var h runHold
		if n, _ := fmt.Sscanf(line, runHoldFormat+" %q", &h.pid, &h.token, &h.shared, &h.key, &h.resource); n >= 4 {
			holds = append(holds, h)
		}
	}
	return holds
}

// checkNesting refuses an unlimited wait for a lock that only an enclosing run could free, because
// that run waits for this command. A wildcard equals no resource, so it is never refused.
func (f *Flags) checkNesting(ctx context.Context, c *client.Client, holds []runHold, wanted []string) error {
	if f.Wait >= 0 || f.Slots > 1 {
		return nil
	}
	holds = slices.DeleteFunc(holds, func(h runHold) bool { return (h.shared && f.shared) || !h.isRunAlive() })
	for _, h := range holds {
		// The server is asked last, because it then sends the run no notices until the run's next extension.
		if slices.Contains(wanted, h.key) && h.resource == f.Resource && h.isHeld(ctx, c) {
			return fmt.Errorf("an enclosing run holds %q%s and is not reentrant, so this command would wait for ever", h.key, display.InPool(h.resource))
		}
	}
	return nil
}

// isRunAlive is false in a daemon that the run has left behind. The grant can outlast the run, as
// with --hold-at-least, but then ends by itself.
func (h runHold) isRunAlive() bool {
	p, err := os.FindProcess(h.pid)
	if err != nil {
		return false
	}
	defer p.Release()
	return !errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

// isHeld reports whether c's cluster has the grant. It asks with an extension that changes no lease,
// because a query would need the read scope. It waits through an outage, as the acquire would.
// Under HOLDFAST_OWNER_ONLY, it sees the grant only if both auth tokens have the same name.
func (h runHold) isHeld(ctx context.Context, c *client.Client) bool {
	for {
		_, err := c.Extend(ctx, h.key, h.token, time.Millisecond)
		if !errors.Is(err, client.ErrNoActive) {
			return err == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(cli.RetryPause):
		}
	}
}
