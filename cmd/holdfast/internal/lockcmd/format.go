package lockcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/cli"
)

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
	cli.Enum((*string)(f), allowed).RegisterFormat(cmd, "format")
}

// quoteShell quotes s so that a POSIX shell reads it as one word.
func quoteShell(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// writeEnv prints key and token for a shell's eval.
func writeEnv(w io.Writer, key, token string) error {
	_, err := fmt.Fprintf(w, "%s=%s\n%s=%s\n", EnvKey, quoteShell(key), EnvFencingToken, quoteShell(token))
	return err
}
