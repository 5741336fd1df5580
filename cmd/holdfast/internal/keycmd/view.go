package keycmd

import (
	"bytes"
	"context"
	"encoding/json"
	"net/url"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/display"
)

// viewFlags are the flags of a command that prints a response of the HTTP API.
type viewFlags struct {
	http   cli.HTTPFlags
	output cli.OutputFormat
}

func (f *viewFlags) register(cmd *cobra.Command) {
	f.http.Register(cmd)
	registerLocalFlag(cmd, &f.http.Local)
	f.output.Register(cmd)
}

// query builds a query from the values that are not empty, and --local.
func (f *viewFlags) query(values map[string]string) url.Values {
	q := url.Values{}
	for name, value := range values {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.http.Local {
		q.Set("local", "1")
	}
	return q
}

// printView fetches path from the HTTP API and prints the response as JSON or with write.
func printView[T any](ctx context.Context, a *cli.App, f *viewFlags, path string, values map[string]string, write func(*cli.App, *T) error) error {
	c, err := a.NewAPIClient(&f.http, cli.FindActiveTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	var response rawView[T]
	if err := c.Get(ctx, path, f.query(values), &response); err != nil {
		return cli.ExplainHTTPError(err)
	}
	if f.output == cli.OutputJSON {
		return display.WriteJSON(a.Stdout, response.raw)
	}
	return write(a, &response.view)
}

// rawView is a decoded response together with its JSON, which may have more fields.
type rawView[T any] struct {
	view T
	raw  json.RawMessage
}

func (v *rawView[T]) UnmarshalJSON(b []byte) error {
	v.raw = bytes.Clone(b)
	return json.Unmarshal(b, &v.view)
}
