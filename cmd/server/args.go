package main

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/config"
	"holdfast/internal/parse"
)

const usageFormat = `holdfastd runs one Holdfast node.

Usage:
  holdfastd [flags]                  Start the node
  holdfastd [flags] --check-config   Print the effective configuration, and what a start would report
  holdfastd [flags] healthcheck      Exit with 0 if the local node is ready, otherwise with 1
  holdfastd init --config FILE       Create FILE with a random cluster secret, unless it exists
  holdfastd check-env --config FILE  Exit with 2 if systemd's EnvironmentFile= would drop a line of FILE
  holdfastd test-server              Run a node for a client's test helper; see docs/reference/testing.md
  holdfastd --version                Print the version
  holdfastd --help                   Print this help

Every setting is also an environment variable: --data-dir is HOLDFAST_DATA_DIR. Flags override the
environment, which overrides --config. None is required. See docs/reference/configuration.md.

Flags:
%s
` + systemHelp + `

Exit codes:
  0   Graceful shutdown
  1   Startup or shutdown failed
  2   Invalid configuration or command line
`

func versionLine() string {
	return fmt.Sprintf("holdfastd %s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func settingFlags(sources *config.Sources) *pflag.FlagSet {
	fs := pflag.NewFlagSet("holdfastd", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.SortFlags = false
	sources.AddFlags(fs)
	return fs
}

func helpText() string {
	var flags strings.Builder
	settingFlags(&config.Sources{}).VisitAll(func(f *pflag.Flag) {
		value := " " + f.Value.Type()
		if f.NoOptDefVal != "" {
			value = "[=false]"
		}
		fmt.Fprintf(&flags, "  --%s%s\n        %s", f.Name, value, f.Usage)
		if f.DefValue != "" {
			fmt.Fprintf(&flags, " (default %s)", f.DefValue)
		}
		flags.WriteByte('\n')
	})
	return fmt.Sprintf(usageFormat, &flags)
}

// parseArgs returns the command: "serve", "check-config", "healthcheck", "init", "check-env", "test-server", "version" or "help".
func parseArgs(args []string) (command string, sources config.Sources, err error) {
	fs := settingFlags(&sources)
	check := fs.Bool("check-config", false, "")
	showVersion := fs.Bool("version", false, "")
	showHelp := fs.BoolP("help", "h", false, "")
	if err := fs.Parse(joinBooleanArgs(fs, args)); err != nil {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			name := unknown.GetSpecifiedName()
			if fs.Lookup(name+"-file") != nil {
				err = fmt.Errorf("%w; use --%s-file, because other users can read a command line", err, name)
			} else if advice := config.AdviceForFlag(name); advice != "" {
				err = fmt.Errorf("%w; %s", err, advice)
			}
		}
		return "", sources, err
	}
	command, rest := "serve", fs.Args()
	switch {
	case *showHelp:
		return "help", sources, nil
	case *showVersion:
		command = "version"
	case *check:
		command = "check-config"
	case slices.Contains([]string{"healthcheck", "init", "check-env", "test-server", "version", "help"}, fs.Arg(0)):
		command, rest = rest[0], rest[1:]
	}
	if command == "test-server" && fs.NFlag() > 0 {
		err = errors.New("test-server takes no flags")
	}
	if len(rest) > 0 {
		name, _, assigns := strings.Cut(rest[0], "=")
		if assigns {
			name += "=…" // the value may be a secret
		}
		err = fmt.Errorf("unexpected argument %q", name)
	}
	return command, sources, err
}

// joinBooleanArgs turns "--preempt no" into "--preempt=no", the only form in which pflag accepts an optional value.
func joinBooleanArgs(fs *pflag.FlagSet, args []string) (joined []string) {
	for i, arg := range args {
		if _, err := parse.Bool(arg); err == nil && i > 0 {
			if name, isFlag := strings.CutPrefix(args[i-1], "--"); isFlag && fs.Lookup(name) != nil {
				joined[len(joined)-1] += "=" + arg
				continue
			}
		}
		joined = append(joined, arg)
	}
	return joined
}
