package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Take locks from a Holdfast server, and operate it",
		Long: `Take locks from a Holdfast server, run commands under them, and inspect, operate
and benchmark a cluster.

A lock has a key, a lease after which it expires, and a fencing token: a number
that increases with each grant, so that a resource can refuse a stale holder.

Either --addr (HOLDFAST_ADDRS) or --http (HOLDFAST_HTTP_ADDRS) is enough to find
a cluster. Durations may be written as 30 (seconds), 500ms, 5min or 1d. Results
go to stdout, everything else to stderr.

Exit codes: 0 success; 69 no active node; 75 not acquired; 76 not held, or lost;
125 holdfast itself failed (usage, no server, refused); 128+n ended by signal n.
Each command's help lists its own.`,
		Example: `  holdfast run nightly-report --try -- ./report.sh     only one at a time, on any machine
  T=$(holdfast acquire deploy --lease 10m --wait 1m)   for scripts
  holdfast release deploy "$T"
  holdfast show deploy                                 who has it, and who waits`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A script whose command name got lost must not go on as if all was well.
			return errors.Join(cmd.Help(), exitWith(exitFailure, nil))
		},
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetFlagErrorFunc(flagError)
	flags := root.PersistentFlags()
	a.conn.register(flags)
	flags.BoolVarP(&a.quiet, "quiet", "q", false, "suppress warnings, and the message that a lock is taken")
	flags.BoolVarP(&a.verbose, "verbose", "v", false, "log connection events")
	addGroup(root, "Locks:", newAcquire(a), newRelease(a), newExtend(a), newRun(a))
	addGroup(root, "Inspect:", newStatus(a), newLs(a), newShow(a), newWhy(a), newHistory(a), newDeadlocks(a), newHotKeys(a), newWatch(a), newTop(a), newPing(a))
	addGroup(root, "Operate:", newForceRelease(a), newRemoveWaiter(a), newHandoff(a), newMember(a), newToken(a))
	addGroup(root, "Test:", newBench(a), newCanary(a), newConformance(a))
	root.AddCommand(newVersion(a))
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	acceptSpellings(root)
	return root
}

// addGroup adds commands that stand together in the help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// usageError adds where help is to be found.
func usageError(cmd *cobra.Command, err error) error {
	return fmt.Errorf("%w\nSee '%s --help'", err, cmd.CommandPath())
}

// flagError words what is wrong with a flag as the commands themselves do.
func flagError(cmd *cobra.Command, err error) error {
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		want := errors.Unwrap(invalid).Error()
		if invalid.GetFlag().Value.Type() == "int" {
			want = "a whole number"
		}
		err = fmt.Errorf("--%s: %q; %s", invalid.GetFlag().Name, invalid.GetValue(), want)
	}
	return usageError(cmd, err)
}

// exactArgs demands the arguments that the command's usage line names.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return usageError(cmd, fmt.Errorf("%s is missing", strings.Join(names[len(args):], " and ")))
		case len(args) > len(names):
			return usageError(cmd, fmt.Errorf("unexpected argument %q", args[len(names)]))
		}
		return nil
	}
}
