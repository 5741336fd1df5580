package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/explain"
	"holdfast/internal/parse"
	"holdfast/wire"
)

// enumFlag is a flag with a fixed set of values.
type enumFlag struct {
	value   *string
	allowed []string
}

func (f enumFlag) String() string {
	if f.value == nil {
		return ""
	}
	return *f.value
}

func (f enumFlag) Type() string { return strings.Join(f.allowed, "|") }

func (f enumFlag) Set(s string) error {
	s, err := parse.Choice(s, f.allowed...)
	if err != nil {
		return fmt.Errorf("must be one of %s", strings.Join(f.allowed, ", "))
	}
	*f.value = s
	return nil
}

// register adds the flag, with its values for shell completion.
func (f enumFlag) register(cmd *cobra.Command, name, short, usage string) {
	cmd.Flags().VarP(f, name, short, usage)
	complete := cobra.FixedCompletions(f.allowed, cobra.ShellCompDirectiveNoFileComp)
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // the flag was registered in the line above
	}
}

// registerFormat adds --format and --output (-o) as one flag. The help lists only the name shown.
func (f enumFlag) registerFormat(cmd *cobra.Command, shown string) {
	for name, short := range map[string]string{"format": "", "output": "o"} {
		f.register(cmd, name, short, "output format")
		cmd.Flags().Lookup(name).Hidden = name != shown
	}
}

// outputFormat is the value of --output: a table or JSON.
type outputFormat string

const (
	outputTable outputFormat = "table"
	outputJSON  outputFormat = "json"
)

func (o *outputFormat) register(cmd *cobra.Command) {
	*o = outputTable
	enumFlag{(*string)(o), []string{string(outputTable), string(outputJSON)}}.registerFormat(cmd, "output")
}

// scriptFormat is the value of --format for acquire, release and extend.
type scriptFormat string

const (
	formatText scriptFormat = "text"
	formatJSON scriptFormat = "json"
	formatEnv  scriptFormat = "env"
)

func (f *scriptFormat) register(cmd *cobra.Command) {
	*f = formatText
	allowed := []string{string(formatText), string(formatJSON), string(formatEnv)}
	enumFlag{(*string)(f), allowed}.registerFormat(cmd, "format")
}

// maxDuration is the longest lease or wait: the protocol's limit of 32 bits of milliseconds,
// rounded down to whole hours.
const maxDuration = math.MaxUint32 * time.Millisecond / time.Hour * time.Hour

// checkLease validates --lease if it is given. It rejects 0, which would select the server's
// default although users mean "forever" or, with extend, "now".
func checkLease(cmd *cobra.Command, d time.Duration) error {
	if cmd.Flags().Changed("lease") && (d < time.Millisecond || d > maxDuration) {
		return usageError(cmd, fmt.Errorf("--lease: %s; must be 1ms to %s", explain.ShortDuration(d), explain.ShortDuration(maxDuration)))
	}
	return nil
}

// checkAtLeast returns an error if a flag's value is below its minimum.
func checkAtLeast[N int | time.Duration](flag string, value, minimum N) error {
	if value < minimum {
		return fmt.Errorf("--%s: %v; must be at least %v", flag, value, minimum)
	}
	return nil
}

// leaseFlagError turns a server's error message about the lease into an error about --lease. It
// returns nil for any other message.
func leaseFlagError(message string, lease time.Duration) error {
	if limit, ok := strings.CutPrefix(message, textAboutLease); ok {
		return fmt.Errorf("--lease: %s; %s", explain.ShortDuration(lease), limit)
	}
	return nil
}

// parseToken parses a fencing token.
func parseToken(s string) (uint64, error) {
	token, err := strconv.ParseUint(parse.Trim(s), 10, 64)
	switch {
	case err != nil && parse.KindOf([]byte(s)) == parse.SecretFile && !errors.Is(err, strconv.ErrRange):
		return 0, errors.New("the token must be the number that acquire printed, not an auth token")
	case err != nil || token == 0:
		return 0, fmt.Errorf("token %q: must be a number from 1 on, as acquire printed it", s)
	}
	return token, nil
}

// parseTicket parses 32 hexadecimal digits, with or without a UUID's dashes.
func parseTicket(s string) (wire.Ticket, error) {
	var t wire.Ticket
	digits := strings.ReplaceAll(parse.Trim(s), "-", "")
	n, err := hex.Decode(t[:], []byte(digits[:min(len(digits), 2*len(t))]))
	if err != nil || n != len(t) || len(digits) != 2*len(t) || t.IsZero() {
		return t, fmt.Errorf("--ticket %q: must be a random UUID or 32 hexadecimal digits, not all zero", s)
	}
	return t, nil
}

// quoteShell quotes s so that a POSIX shell reads it as one word.
func quoteShell(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
