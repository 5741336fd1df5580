package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/cmd/holdfast/internal/cli"
)

// execute runs the command line. Cobra reports success whenever it prints help, and a script would
// take that for a granted lock or a finished job. So help beside an argument is a usage error.
func execute(ctx context.Context, root *cobra.Command) error {
	var refusal error
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		refusal = checkHelpRequest(cmd)
		if refusal == nil {
			cmd.Flags().VisitAll(shortenSwitch)
			printHelp(cmd, args)
		}
	})
	if err := root.ExecuteContext(ctx); err != nil {
		return err
	}
	return refusal
}

// shortenSwitch makes the help show --try instead of --try[=true|false], by hiding the value's method IsBoolFlag.
func shortenSwitch(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}

// checkHelpRequest returns an error if cmd has any argument other than the name of a subcommand.
func checkHelpRequest(cmd *cobra.Command) error {
	_, args, _ := cmd.Find(cmd.Flags().Args()) // an unknown name stays in args
	if len(args) == 0 || cmd.Name() == "help" {
		return nil
	}
	if !cmd.Flags().Changed("help") { // cobra's completion command prints its help for an unknown shell
		return cli.UsageError(cmd, cobra.NoArgs(cmd, args))
	}
	advice := "give a server with --addr"
	if strings.Contains(cmd.Use, " -- ") {
		advice = "put the program and its flags after --, and " + advice
	}
	return cli.UsageError(cmd, errors.New("nothing was done, because -h and --help ask for help: "+advice))
}
