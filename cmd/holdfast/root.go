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
		Short: "Take locks from a Holdfast server, and look after it",
		Long: `Take locks from a Holdfast server, run commands under them, see who holds what, and
operate and measure a server.

A lock has a key, a lease (after which the server takes it back by itself) and
a fencing token: a number that rises with every grant, so that a resource can
refuse whoever comes with an older one.

Results go to standard output, everything else to standard error.

Exit codes: 0 done; 69 no node is active; 75 not acquired in time; 76 not held, or
lost; 125 holdfast itself failed (usage, no server, refused); 128+n ended by signal
n. Commands with others say so in their help.`,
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
	flags.BoolVarP(&a.quiet, "quiet", "q", false, "errors only: no warnings, and no word when a lock is taken")
	flags.BoolVarP(&a.verbose, "verbose", "v", false, "log what happens to the connections")
	addGroup(root, "Locks:", newAcquire(a), newRelease(a), newExtend(a), newRun(a))
	addGroup(root, "Look:", newStatus(a), newLs(a), newShow(a), newWatch(a), newTop(a), newPing(a))
	addGroup(root, "Operate:", newForceRelease(a), newRemoveWaiter(a), newHandoff(a), newMember(a), newToken(a))
	addGroup(root, "Test:", newBench(a), newCanary(a), newConformance(a))
	root.AddCommand(newVersion(a))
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

// flagWants are the kinds of flags whose parser answers in Go's words.
var flagWants = map[string]string{
	"bool":     "true or false",
	"duration": "a number with its unit, such as 30s, 10m or 1h30m",
	"int":      "a whole number",
}

// flagError words what is wrong with a flag as the commands themselves do.
func flagError(cmd *cobra.Command, err error) error {
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		want := flagWants[invalid.GetFlag().Value.Type()]
		if want == "" {
			want = errors.Unwrap(invalid).Error()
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
