package main

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/clientside/httpapi"
)

func TestNodeRefusesAnUnknownFieldInTheKnownWords(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	api := httpapi.New(httpapi.Config{Bases: []*url.URL{{Scheme: "http", Host: s.httpAddr}}, AuthToken: func() string { return "" }})
	defer api.Close()
	err := api.Get(t.Context(), "/v1/history", url.Values{"of_a_later_release": {"1"}}, nil)
	if problem, ok := errors.AsType[*httpapi.Problem](err); !ok || !strings.Contains(problem.Detail, cli.TextUnknownField) {
		t.Errorf("got %v, want %q", err, cli.TextUnknownField)
	}
}
