package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/client"
)

// Environment variables that run sets for its command, and that acquire prints with --format env.
const (
	envKey          = "HOLDFAST_KEY"
	envFencingToken = "HOLDFAST_FENCING_TOKEN"
	envSlot         = "HOLDFAST_SLOT" // only with --slots
)

func newAcquireCmd(a *app) *cobra.Command {
	var f lockFlags
	var ticket string
	var format scriptFormat
	cmd := &cobra.Command{
		Use:   "acquire KEY",
		Short: "Acquire a lock and print its fencing token",
		Long: `Wait for the lock on KEY and print its fencing token. After 3 seconds, the
cause of the wait is printed on stderr, except with -q.

The lock is held until 'holdfast release' or until its lease expires. Nothing
extends it, so choose a lease longer than the work, call 'holdfast extend' in
time, or use 'holdfast run'.

--ticket makes the command safe to repeat: the same ticket gets the same grant,
or keeps its queue position during the server's reattach grace (5 seconds by
default). Use a new ticket for each lock. A command that fails or is cancelled
does not release a grant for its ticket, because a repeat may be using it: the
key can stay held until its lease expires, or until you repeat and release.

--format env prints lines for eval; json prints key, token and lease in seconds.
With --slots, both include the slot numbers.

Exit codes: 0 granted; 75 not acquired; 125 no server, or refused; 128+n the
wait was cancelled by signal n.`,
		Example: `  if T=$(holdfast acquire deploy --lease 10m --wait 1m); then
    ./deploy.sh --fencing-token "$T"
    holdfast release deploy "$T"
  fi

  if grant=$(holdfast acquire deploy --lease 10m --try --format env); then
    eval "$grant"
    holdfast release "$HOLDFAST_KEY" "$HOLDFAST_FENCING_TOKEN"
  fi`,
		Args: exactArgs("KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.validate(cmd, args[0]); err != nil {
				return err
			}
			if ticket != "" {
				t, err := parseTicket(ticket)
				if err != nil {
					return usageError(cmd, err)
				}
				f.ticket = &t
			}
			return a.runAcquire(cmd.Context(), &f, args[0], format)
		},
	}
	f.register(cmd, "time until the lock expires (default the server's, normally 30s)")
	cmd.Flags().StringVar(&ticket, "ticket", "", "idempotency key: a random UUID or 32 hexadecimal digits")
	format.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

func (a *app) runAcquire(ctx context.Context, f *lockFlags, key string, format scriptFormat) error {
	catchSIGPIPE()
	if err := f.resolveOwner(a); err != nil {
		return err
	}
	explainer := a.newWaitExplainer(f)
	c, err := a.connect(f.owner, client.WithObserver(explainer.onClientEvent))
	if err != nil {
		return err
	}
	defer c.Close()
	signals, stop := catchSignals(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	defer stop()
	waitCtx, done := cancelOnSignal(ctx, signals)
	defer done()
	stopExplaining := explainer.start(waitCtx, c, key, a.warn)
	lock, err := f.acquire(waitCtx, a, c, key)
	stopExplaining()
	if err != nil {
		done()
		return withdraw(c, f, signals, err)
	}
	if got := max(len(lock.SlotNumbers()), 1); got != f.weight {
		a.warn("this ticket was first used with --weight %d, so its grant has that weight, not %d", got, f.weight)
	}
	if endedBySignal(waitCtx) { // the signal arrived together with the grant
		err = f.explainError(waitCtx, key, context.Cause(waitCtx))
	} else if err = f.writeGranted(a.stdout, format, lock); err != nil {
		outcome := "the lock was released"
		if f.ticket != nil {
			outcome = "the lock stays held; repeat the command"
		}
		err = fmt.Errorf("print the token (%s): %w", outcome, err)
	}
	// If the token was not printed, nobody could release the lock later. With a ticket the lock
	// stays held, because a repeat of the command may have the token.
	if err != nil && f.ticket == nil {
		a.releaseLock(ctx, lock)
	}
	if err != nil {
		err = withdraw(c, f, signals, err)
	}
	a.logLevel.Set(math.MaxInt) // silence the logger: closing the client would log the lock as lost
	return err
}

func (f *lockFlags) writeGranted(w io.Writer, format scriptFormat, lock *client.Lock) (err error) {
	slots := f.slotsOf(lock)
	switch format {
	case formatJSON:
		grant := map[string]any{"status": "granted", "key": lock.Key(), "token": lock.Token(), "lease": leaseSecondsLeft(lock)}
		if slots != nil {
			grant["slot"], grant["slot_numbers"] = slots[0], slots
		}
		return writeJSON(w, grant)
	case formatEnv:
		if err = writeEnv(w, lock.Key(), fmt.Sprint(lock.Token())); err == nil && slots != nil {
			_, err = fmt.Fprintf(w, "%s='%s'\n", envSlot, joinSlots(slots))
		}
	default:
		_, err = fmt.Fprintln(w, lock.Token())
	}
	return err
}

// writeEnv prints key and token for a shell's eval.
func writeEnv(w io.Writer, key, token string) error {
	_, err := fmt.Fprintf(w, "%s=%s\n%s=%s\n", envKey, quoteShell(key), envFencingToken, quoteShell(token))
	return err
}

// leaseSecondsLeft returns the remaining lease, truncated to milliseconds.
func leaseSecondsLeft(lock *client.Lock) float64 {
	return time.Until(lock.Until()).Truncate(time.Millisecond).Seconds()
}
