package runcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/lockcmd"
)

func TestWhenAWaitIsExplained(t *testing.T) {
	for name, c := range map[string]struct {
		wait     time.Duration
		quiet    bool
		refusals string // one every two seconds
		want     string
	}{
		"no limit": {wait: -1, want: `3s "job";`},
		"--wait":   {wait: time.Hour, want: `3s "job";`},
		"refusals": {wait: -1, refusals: "a a b a", want: `0s "job": a;4s "job": b;6s "job": a;9s "job";`},
		"--try":    {refusals: "a"},
		"-q":       {wait: -1, quiet: true, refusals: "a a a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := cli.NewApp("test", []string{"HOLDFAST_HTTP_ADDRS=not:valid"}, io.Discard, io.Discard) // so that it looks nothing up
			a.Quiet = c.quiet
			x := lockcmd.NewWaitExplainer(a, &lockcmd.Flags{Wait: c.wait})
			locks := holdfasttest.New(t).Client()
			began, got := time.Now(), ""
			stop := x.Start(t.Context(), locks, "job", func(format string, args ...any) {
				got += time.Since(began).String() + strings.TrimPrefix(fmt.Sprintf(format, args...), "waiting for") + ";"
			})
			r := &runner{explainer: x}
			r.onClientEvent(client.Event{Kind: client.EventDisconnected, Err: io.EOF})
			for reason := range strings.FieldsSeq(c.refusals) {
				r.onClientEvent(client.Event{Kind: client.EventUnavailable, Err: errors.New(reason)})
				time.Sleep(2 * time.Second)
			}
			time.Sleep(10 * time.Second)
			stop()
			if got != c.want {
				t.Errorf("%s: %s; want %s", name, got, c.want)
			}
		})
	}
}
