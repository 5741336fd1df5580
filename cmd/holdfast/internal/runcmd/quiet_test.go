//go:build unix

package runcmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/child"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
	"holdfast/wire"
)

func TestQuietHidesOnlyATakenKey(t *testing.T) {
	explain := func(wait time.Duration, causes ...error) error {
		return (&lockcmd.Flags{Wait: wait}).ExplainError(t.Context(), "job", errors.Join(append(causes, client.ErrNotAcquired)...))
	}
	for name, c := range map[string]struct {
		err  error
		want string // in stderr; empty = nothing is printed
	}{
		"--try":       {explain(0), ""},
		"--wait":      {explain(time.Second), ""},
		"outage":      {explain(time.Second, client.ErrNoActive), "no active node"},
		"refusal":     {explain(time.Second, &client.ServerError{Code: wire.CodeUnavailable, Message: "n3 is late"}), "within 1s: n3 is late"},
		"try, outage": {explain(0, client.ErrNoActive), "no active node"},
		"late grant":  {explain(0, &client.LostError{Key: "job", Reason: client.LostExpired}), "its lease expired"},
		"late start":  {startExitError(child.ErrOverdue), "too little of its lease"},
	} {
		var stderr strings.Builder
		a := cli.NewApp("test", nil, nil, &stderr)
		a.Quiet = true
		code := a.ReportError(c.err)
		if got := stderr.String(); code != cli.ExitNotAcquired || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: exit code %d, %q; want %q", name, code, got, c.want)
		}
	}
}
