package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/url"

	"github.com/spf13/cobra"
)

// viewFlags are the flags of a command that prints a response of the HTTP API.
type viewFlags struct {
	http   httpFlags
	output outputFormat
}

func (f *viewFlags) register(cmd *cobra.Command) {
	f.http.register(cmd)
	registerLocalFlag(cmd, &f.http.local)
	f.output.register(cmd)
}

// query builds a query from the values that are not empty, and --local.
func (f *viewFlags) query(values map[string]string) url.Values {
	q := url.Values{}
	for name, value := range values {
		if value != "" {
			q.Set(name, value)
		}
	}
	if f.http.local {
		q.Set("local", "1")
	}
	return q
}

// printView fetches path from the HTTP API and prints the response as JSON or with write.
func printView[T any](ctx context.Context, a *app, f *viewFlags, path string, values map[string]string, write func(*T) error) error {
	c, err := a.newAPIClient(&f.http, findActiveTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	var response rawView[T]
	if err := c.Get(ctx, path, f.query(values), &response); err != nil {
		return explainHTTPError(err)
	}
	if f.output == outputJSON {
		return writeJSON(a.stdout, response.raw)
	}
	return write(&response.view)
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
