// Command holdfast is the command-line client. It acquires and releases locks, runs commands under
// a lock, and inspects, operates and benchmarks a cluster. docs/reference/cli.md describes it.
//
// Each cmd_*.go file holds a command or a part of one, and the flags_*.go files hold the flags that
// commands share.
package main

import (
	"context"
	"io"
	"os"

	"holdfast/cmd/holdfast/internal/child"
)

// version is set by the linker (see the Makefile).
var version string

func main() {
	child.RunGuardian()
	os.Exit(run(context.Background(), os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}

// run executes the command line in args and returns the exit code.
func run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	a := newApp(environ, stdout, stderr)
	root := newRootCmd(a)
	root.SetArgs(args)
	return a.reportError(a.explainNoActive(ctx, root.ExecuteContext(ctx)))
}
