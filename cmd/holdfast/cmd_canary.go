package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/canary"
)

// maxCanaryHold limits --hold, so that a canary puts no real load on the cluster.
const maxCanaryHold = 10_000

func newCanaryCmd(a *app) *cobra.Command {
	var cfg canary.Config
	var duration time.Duration
	var output outputFormat
	cmd := &cobra.Command{
		Use:   "canary",
		Short: "Probe a cluster continuously and report outages and lost locks",
		Long: `Acquire and release a lock every few milliseconds while holding others. Report
failover gaps, outages, lost locks and fencing tokens that decrease.

List all nodes, as an application would. The command runs until Ctrl-C or for
--duration, then prints a summary. It uses random keys under "canary/".

Exit codes: 0 no safety violation, whatever the gaps; 1 a lock was lost or a
token decreased; 125 no server, or refused.`,
		Example: `  holdfast canary --addr 10.0.0.1,10.0.0.2,10.0.0.3
  holdfast canary --hold 100 --duration 1m -o json`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := cmp.Or(checkAtLeast("every", cfg.Interval, time.Millisecond), checkAtLeast("lease", cfg.Lease, time.Second), checkAtLeast("duration", duration, 0))
			if err == nil && (cfg.Hold < 0 || cfg.Hold > maxCanaryHold) {
				err = fmt.Errorf("--hold: %d; must be 0 to %d", cfg.Hold, maxCanaryHold)
			}
			if err != nil {
				return usageError(cmd, err)
			}
			return a.runCanary(cmd.Context(), cfg, duration, output)
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&cfg.Interval, "every", 10*time.Millisecond, "time between two grants")
	flags.IntVar(&cfg.Hold, "hold", 20, "locks to hold and extend throughout")
	flags.DurationVar(&cfg.Lease, "lease", 10*time.Second, "lease of every lock")
	flags.DurationVarP(&duration, "duration", "t", 0, "how long to run (default until Ctrl-C)")
	output.register(cmd)
	a.conn.http.register(cmd)
	return cmd
}

func (a *app) runCanary(ctx context.Context, cfg canary.Config, duration time.Duration, output outputFormat) error {
	c, err := a.connect("")
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if duration > 0 {
		// A context deadline would become the deadline of the acquire in flight, which would then
		// count as failed.
		time.AfterFunc(duration, stop)
	}
	cfg.OnEvent = func(n canary.Event) {
		if !a.quiet {
			a.printStderr("%s  %s\n", n.At.Format("15:04:05.000"), n.Text)
		}
	}
	lockOpts := lockFlags{lease: cfg.Lease, wait: -1}
	if err := a.awaitReachable(ctx, c, false); err != nil {
		return lockOpts.explainError(ctx, "", err)
	}
	result, err := canary.Run(ctx, c, cfg)
	if err != nil {
		return lockOpts.explainError(ctx, "", err)
	}
	if output == outputJSON {
		err = writeJSON(a.stdout, result)
	} else {
		_, err = fmt.Fprint(a.stdout, formatCanarySummary(result))
	}
	if err == nil && result.SafetyViolated() {
		return exitWith(exitProblemFound, errors.New("safety violation: locks were lost, or tokens decreased"))
	}
	return err
}

func formatCanarySummary(r *canary.Result) string {
	return fmt.Sprintf("%.0f s: grants %d, longest gap %.0f ms, changes of the active %d, failed acquires %d\n"+
		"%d of %d held locks lost, %d tokens went back\n",
		r.Seconds, r.Grants, r.LongestGap, r.Failovers, r.Failed, r.Lost, r.Held, r.TokensBack)
}
