package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/internal/base/parse"
)

// lenientValue wraps a pflag value so that it accepts the spellings of package parse, such as 5min
// or yes.
type lenientValue[T any] struct {
	pflag.Value
	parse func(string) (T, error)
}

func (l lenientValue[T]) Set(text string) error {
	value, err := l.parse(text)
	if err != nil {
		return fmt.Errorf("it %w", err)
	}
	return l.Value.Set(fmt.Sprint(value))
}

// makeFlagsLenient wraps the duration and boolean flags of cmd and its subcommands in lenientValue.
func makeFlagsLenient(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "bool":
			f.Value = lenientValue[bool]{f.Value, parse.Bool}
		case "duration":
			f.Value = lenientValue[time.Duration]{f.Value, parse.Duration}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help omits a default of 0
			}
		}
	})
	for _, sub := range cmd.Commands() {
		makeFlagsLenient(sub)
	}
}
