package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
)

// lostPolicy is the value of --on-lost: what happens to the command when its lock is lost.
type lostPolicy string

const (
	onLostTerm   lostPolicy = "term"
	onLostKill   lostPolicy = "kill"
	onLostIgnore lostPolicy = "ignore"
)

// runFlags are the flags of run.
type runFlags struct {
	lock            lockFlags
	moreKeys        []string
	onLost          lostPolicy
	killAfter       time.Duration
	killAfterGiven  bool
	holdAtLeast     time.Duration
	maxHold         time.Duration // 0 = unlimited
	releaseOnExit   bool
	passCredentials bool
	onContended     string // a key of contentionSignals; empty = send no signal
}

func newRunCmd(a *app) *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run KEY [flags] -- CMD [ARG...]",
		Short: "Run a command while holding a lock",
		Long: `Wait for the lock on KEY, run CMD, and release the lock when CMD and its
descendants have ended. The lease is extended automatically.

A daemon that CMD starts, such as gpg-agent, keeps the lock too; run says so,
even with -q. --release-on-exit releases when CMD itself exits, and leaves such
processes running.

CMD gets HOLDFAST_KEY and HOLDFAST_FENCING_TOKEN. Holdfast's secrets are removed
from its environment; --pass-credentials passes on those of the client, which
holdfast commands inside CMD need. A run or acquire there inherits the owner
label through _HOLDFAST_RUN_OWNER, so that deadlocks between jobs are reported.

With --slots, CMD gets the lowest free slot number, from 0, in HOLDFAST_SLOT.
It is unset until all nodes have been upgraded to a version with slot numbers.
A run without --slots passes on that of an enclosing run. With --weight, CMD
gets that many numbers at once, separated by commas, such as 0,3.

With --also-key, run takes all keys in ascending order, so two such runs cannot
deadlock. It gets all or none, --wait covers all of them, and losing one counts
as losing the lock. CMD also gets HOLDFAST_RUN_KEYS (one per line) and their
fencing tokens in HOLDFAST_RUN_FENCES (separated by spaces), in the order given;
HOLDFAST_KEY is KEY. --slots takes only one key.

Signals (HUP, INT, QUIT, TERM, USR1, USR2, ALRM, WINCH) are forwarded to CMD;
during the wait they cancel the request. CMD stays in holdfast's process group,
so Ctrl-C, Ctrl-Z and pipelines work as usual.

If the lease cannot be extended, CMD is ended before it expires, as --on-lost
says: term (SIGTERM, then SIGKILL), kill, or ignore. With the defaults, SIGTERM
comes 24s and SIGKILL 29s after the last extension. A forced release has the
same effect at once. On Linux this covers all of CMD's descendants, and holds
when holdfast itself is stopped or killed.

A --kill-after that does not fit into a third of the lease lets CMD outlast its
lock. run warns of that, but not with -q: try the command once without -q.

--hold-at-least makes a cron job run once per period although hosts start it
seconds apart: run returns when CMD ends, and the key stays held for the rest.

--max-hold limits a job that hangs: that long after the grant, CMD and its
descendants get SIGTERM, and SIGKILL after --kill-after. The lock is released
when they have ended.

--on-contended signals CMD when others wait for the lock, so that it can finish
its step and exit. On Linux, usr1 and usr2 are delayed until CMD has a handler.
With term and --release-on-exit, run waits --kill-after once CMD has exited, sends
SIGTERM to the processes that remain, and releases when they have ended.

Exit codes: CMD's own; 75 not acquired; 76 lost, or not extended in time, while
CMD ran; 124 ended by --max-hold; 125 holdfast itself failed; 126 CMD is not
executable; 127 CMD was not found; 128+n CMD or the wait was ended by signal n.`,
		Example: `  holdfast run nightly-report --try -- ./report.sh
  holdfast run deploy --wait 10m --lease 15s -- make deploy
  holdfast run sync-orders --hold-at-least 4m -q -- ./sync.sh
  holdfast run backup --max-hold 2h --release-on-exit -- ./backup.sh
  holdfast run db/orders --also-key db/stock --wait 5m -- ./report.sh
  holdfast run gpu --slots 4 -- sh -c 'CUDA_VISIBLE_DEVICES=${HOLDFAST_SLOT:?} python train.py'
  holdfast run scheduler --value 10.0.0.7:8080 -- ./scheduler
  holdfast run backfill --on-contended usr1 -- ./backfill.sh
  holdfast run db-schema --on-lost kill -- sh -c './migrate --fence "$HOLDFAST_FENCING_TOKEN"'`,
		Args: checkRunArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			keys := append([]string{args[0]}, f.moreKeys...)
			if err := f.validate(cmd, keys); err != nil {
				return err
			}
			return a.runWithLock(cmd.Context(), &f, keys, args[1:])
		},
	}
	f.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

func (f *runFlags) register(cmd *cobra.Command) {
	f.lock.register(cmd, "how long the lock survives without a server; extended after each sixth\n(default the server's, normally 30s)")
	cmd.Flags().StringArrayVar(&f.moreKeys, "also-key", nil, "hold this `KEY` too; may be repeated")
	f.onLost = onLostTerm
	allowed := []string{string(onLostTerm), string(onLostKill), string(onLostIgnore)}
	enumFlag{(*string)(&f.onLost), allowed}.register(cmd, "on-lost", "", "what CMD gets when its lock is lost")
	cmd.Flags().DurationVar(&f.killAfter, "kill-after", 5*time.Second, "with --on-lost term or --max-hold: SIGKILL that long after SIGTERM; the\ndefault is shortened if the lease would end sooner")
	cmd.Flags().DurationVar(&f.holdAtLeast, "hold-at-least", 0, "keep the key held this long after the grant, even if CMD ends sooner;\nimplies --try unless --wait is given")
	cmd.Flags().DurationVar(&f.maxHold, "max-hold", 0, "end CMD this long after the grant, release, and exit with 124\n(default unlimited)")
	cmd.Flags().BoolVar(&f.releaseOnExit, "release-on-exit", false, "release when CMD exits, even if processes that it started still run")
	cmd.Flags().BoolVar(&f.passCredentials, "pass-credentials", false, "give CMD the auth token, headers and proxy, for nested holdfast commands")
	if len(contentionSignals) > 0 {
		enumFlag{&f.onContended, slices.Sorted(maps.Keys(contentionSignals))}.register(cmd, "on-contended", "", "signal that CMD gets when others wait for its lock (default none)")
	}
}

func (f *runFlags) validate(cmd *cobra.Command, keys []string) error {
	for i, key := range keys {
		if slices.Contains(keys[:i], key) {
			return usageError(cmd, fmt.Errorf("KEY %q is given twice; locks are not reentrant", key))
		}
	}
	if len(keys) > 1 && cmd.Flags().Changed("slots") {
		return usageError(cmd, errors.New("--slots takes one KEY; nest two runs to hold a semaphore and other keys"))
	}
	if err := checkAtLeast("kill-after", f.killAfter, 0); err != nil {
		return usageError(cmd, err)
	}
	f.killAfterGiven = cmd.Flags().Changed("kill-after")
	if f.holdAtLeast < 0 || f.holdAtLeast > maxDuration {
		return usageError(cmd, fmt.Errorf("--hold-at-least: %s; must be 0 to %s", shortDuration(f.holdAtLeast), shortDuration(maxDuration)))
	}
	if err := checkAtLeast("max-hold", f.maxHold, 0); err != nil {
		return usageError(cmd, err)
	}
	if f.maxHold > 0 && f.maxHold < f.holdAtLeast {
		return usageError(cmd, fmt.Errorf("--max-hold %s is less than --hold-at-least %s", shortDuration(f.maxHold), shortDuration(f.holdAtLeast)))
	}
	if f.holdAtLeast > 0 && !cmd.Flags().Changed("wait") {
		f.lock.try = true // a host that waited for the lock would run the job a second time
	}
	return f.lock.validate(cmd, keys...)
}

// checkRunArgs requires "--" between the key and the command, so that the command's flags are never
// parsed as holdfast's.
func checkRunArgs(cmd *cobra.Command, args []string) error {
	switch dash := cmd.ArgsLenAtDash(); {
	case len(args) == 0 || dash == 0:
		return usageError(cmd, errors.New("KEY is missing"))
	case dash != 1:
		return usageError(cmd, fmt.Errorf("put -- between KEY and the command: %s %s -- CMD", cmd.CommandPath(), args[0]))
	case len(args) == 1:
		return usageError(cmd, errors.New("the command after -- is missing"))
	}
	return nil
}

func (a *app) runWithLock(ctx context.Context, f *runFlags, keys, argv []string) error {
	catchSIGPIPE()
	if err := f.lock.resolveOwner(a); err != nil {
		return err
	}
	path, err := child.Find(argv[0]) // fail before waiting for the lock
	if err != nil {
		return startExitError(err)
	}
	environ, err := a.jobEnviron(f.passCredentials)
	if err != nil {
		return err
	}
	r := runner{app: a, flags: f, environ: environ, keys: keys, contentionNotices: make(chan string, 1), extensionNotices: make(chan struct{}, 1)}
	r.lost, r.reportLoss = context.WithCancelCause(context.Background())
	c, err := a.connect(f.lock.owner, client.WithObserver(r.onClientEvent))
	if err != nil {
		return err
	}
	defer c.Close()
	signals, stop := catchSignals(forwardedSignals...)
	defer stop()
	warnings := a.startWarningPrinter()
	defer warnings.close()
	r.warnings, r.signals = warnings, signals
	if err := r.acquire(ctx, c); err != nil {
		r.abandon(ctx)
		return withdraw(c, &f.lock, signals, err)
	}
	if err := r.start(path, argv); err != nil {
		r.abandon(ctx)
		return startExitError(err)
	}
	return r.finish(ctx, r.supervise())
}
