package toolcmd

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
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/display"
	"holdfast/cmd/holdfast/internal/lockcmd"
)

// maxCanaryHold limits --hold, so that a canary puts no real load on the cluster.
const maxCanaryHold = 10_000

func NewCanaryCmd(a *cli.App) *cobra.Command {
	var cfg canary.Config
	var duration time.Duration
	var output cli.OutputFormat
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
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := cmp.Or(cli.CheckAtLeast("every", cfg.Interval, time.Millisecond), cli.CheckAtLeast("lease", cfg.Lease, time.Second), cli.CheckAtLeast("duration", duration, 0))
			if err == nil && (cfg.Hold < 0 || cfg.Hold > maxCanaryHold) {
				err = fmt.Errorf("--hold: %d; must be 0 to %d", cfg.Hold, maxCanaryHold)
			}
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return runCanary(cmd.Context(), a, cfg, duration, output)
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&cfg.Interval, "every", 10*time.Millisecond, "time between two grants")
	flags.IntVar(&cfg.Hold, "hold", 20, "locks to hold and extend throughout")
	flags.DurationVar(&cfg.Lease, "lease", 10*time.Second, "lease of every lock")
	flags.DurationVarP(&duration, "duration", "t", 0, "how long to run (default until Ctrl-C)")
	output.Register(cmd)
	a.Conn.HTTP.Register(cmd)
	return cmd
}

func runCanary(ctx context.Context, a *cli.App, cfg canary.Config, duration time.Duration, output cli.OutputFormat) error {
	c, err := a.Connect("")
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
		if !a.Quiet {
			a.PrintStderr("%s  %s\n", n.At.Format("15:04:05.000"), n.Text)
		}
	}
	lockOpts := lockcmd.Flags{Lease: cfg.Lease, Wait: -1}
	if err := a.AwaitReachable(ctx, c, false); err != nil {
		return lockOpts.ExplainError(ctx, "", err)
	}
	result, err := canary.Run(ctx, c, cfg)
	if err != nil {
		return lockOpts.ExplainError(ctx, "", err)
	}
	if output == cli.OutputJSON {
		err = display.WriteJSON(a.Stdout, result)
	} else {
		_, err = fmt.Fprint(a.Stdout, formatCanarySummary(result))
	}
	if err == nil && result.SafetyViolated() {
		return cli.ExitWith(cli.ExitProblemFound, errors.New("safety violation: locks were lost, or tokens decreased"))
	}
	return err
}

func formatCanarySummary(r *canary.Result) string {
	return fmt.Sprintf("%.0f s: grants %d, longest gap %.0f ms, changes of the active %d, failed acquires %d\n"+
		"%d of %d held locks lost, %d tokens went back\n",
		r.Seconds, r.Grants, r.LongestGap, r.Failovers, r.Failed, r.Lost, r.Held, r.TokensBack)
}
