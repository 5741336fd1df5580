package main

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/daemon/config"
)

const usageFormat = `holdfastd runs one Holdfast node.

Usage:
  holdfastd [flags]                  Start the node
  holdfastd [flags] --check-config   Print the effective configuration, and what a start would report
  holdfastd [flags] healthcheck      Exit with 0 if the local node is ready, otherwise with 1
  holdfastd init --config FILE       Create FILE with a random cluster secret, unless it exists
  holdfastd reload                   Reload the node $MAINPID, or exit with 1 and the reason; for ExecReload=
  holdfastd test-server              Run a node for a client's test helper; see docs/reference/testing.md
  holdfastd --version                Print the version
  holdfastd --help                   Print this help

Examples:
` + systemExamples + `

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

func helpText() string {
	fs := settingFlags(&config.Sources{})
	var flags strings.Builder
	flags.WriteString(flagHelp(fs.Lookup("config")))
	for _, group := range config.FlagGroups() {
		fmt.Fprintf(&flags, "\n%s:\n", group.Heading)
		for _, name := range group.Flags {
			flags.WriteString(flagHelp(fs.Lookup(name)))
		}
	}
	return fmt.Sprintf(usageFormat, &flags)
}

func flagHelp(f *pflag.Flag) string {
	value, usage := " "+f.Value.Type(), f.Usage
	if f.NoOptDefVal != "" {
		value = "[=false]"
	}
	if f.DefValue != "" {
		usage += " (default " + f.DefValue + ")"
	}
	return fmt.Sprintf("  --%s%s\n        %s\n", f.Name, value, usage)
}
