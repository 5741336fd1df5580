package lockcmd

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/session"
	"holdfast/wire"
)

// A valid auth token that lacks a scope gets different advice than a missing or wrong one.
func TestAdviceForAuthErrors(t *testing.T) {
	const (
		adviceAuth  = "Name the auth token's file with --auth-token-file or HOLDFAST_AUTH_TOKEN_FILE, or set HOLDFAST_AUTH_TOKEN."
		adviceScope = "This needs an auth token with that scope and key prefix: 'holdfast token' creates one."
	)
	for code, want := range map[wire.Code]string{wire.CodeNotAllowed: adviceScope, wire.CodeUnauthenticated: adviceAuth} {
		for _, err := range []error{
			cli.WithAdvice(&session.ServerError{Code: code}),
			new(Flags).ExplainError(t.Context(), "job", &client.ServerError{Code: code}),
		} {
			if !strings.HasSuffix(err.Error(), want) {
				t.Errorf("%v: %v; want %s", code, err, want)
			}
		}
	}
}

// If the process was stopped while it waited and its grant expired, the error reports the expiry,
// not a wait timeout.
func TestExpiredGrantIsReportedAsExpired(t *testing.T) {
	late := errors.Join(client.ErrNotAcquired, &client.LostError{Key: "job", Token: 8, Reason: client.LostExpired})
	for _, wait := range []time.Duration{-1, 0, time.Minute} {
		err := (&Flags{Wait: wait}).ExplainError(t.Context(), "job", late)
		code := cli.NewApp("test", nil, nil, io.Discard).ReportError(err)
		if code != cli.ExitNotAcquired || !strings.Contains(err.Error(), "its lease expired") {
			t.Errorf("wait %v: %v", wait, err)
		}
	}
}
