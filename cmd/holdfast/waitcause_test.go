package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/discover"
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
			a := newApp([]string{"HOLDFAST_HTTP_ADDRS=not:valid"}, io.Discard, io.Discard) // so that it looks nothing up
			a.quiet = c.quiet
			x := a.newWaitExplainer(&lockFlags{wait: c.wait})
			locks := holdfasttest.New(t).Client()
			began, got := time.Now(), ""
			stop := x.start(t.Context(), locks, "job", func(format string, args ...any) {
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

func TestCauseOfAWait(t *testing.T) {
	const (
		held     = `"holders":[{"owner":"a","connected":true}],"holders_total":1`
		read     = `"holders":[{"owner":"a","shared":true}],"holders_total":3,"waiters":[{"owner":"w"}]`
		own      = `{"owner":"me","key":"job","blocker":"a","holder":{},`
		indirect = `{"depth":1,"owner":"a","key":"db","blocker":"b","holder":{},`
		second   = own + `"position":2}`
	)
	for name, c := range map[string]struct {
		lock, node, chain, want string
	}{
		"free":             {want: `^$`},
		"first":            {lock: held, chain: own + `"position":1,"state":"root"}`, want: `^, held by a for \S+ \(connected[^;]*\)$`},
		"second":           {lock: held, chain: second, want: `\); queue position 2$`},
		"own label":        {lock: held, chain: own + `"state":"self"}`, want: `\); ` + selfVerdict + `$`},
		"own and another":  {lock: held, chain: own + `"state":"self"},` + own + `"state":"root"}`, want: `\)$`},
		"indirect":         {lock: held, chain: second + "," + indirect + `"state":"root"}`, want: `2; a waits for db, blocked by b$`},
		"root and cycle":   {lock: held, chain: second + "," + indirect + `"state":"root"},` + indirect + `"state":"cycle"}`, want: `by b; cycle: `},
		"another key":      {lock: held, chain: second + `,{"key":"other"},` + indirect + `"state":"cycle"}`, want: `\); queue position 2$`},
		"another mode":     {lock: held, chain: own + `"shared":true},` + second, want: `\); queue position 2$`},
		"another weight":   {lock: held, chain: own + `"weight":2},` + second, want: `\); queue position 2$`},
		"largest table":    {lock: read, node: `"held":5000,"waiters":5000`, chain: second, want: `and by 2 others; queue position 2$`},
		"too large a scan": {lock: read, node: `"held":5000,"waiters":5001`, chain: second, want: `others; the first waiter, w, is a writer`},
	} {
		fields := map[string]string{discover.Path: `"may_read":true`, "/v1/lock": c.lock, "/v1/node": c.node, "/v1/owner": `"chain":[` + c.chain + "]"}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, "{%s}", fields[r.URL.Path])
		}))
		a := newApp([]string{"HOLDFAST_HTTP_ADDRS=" + node.URL}, io.Discard, io.Discard)
		got := a.newWaitExplainer(&lockFlags{owner: "me", weight: 1}).describeQueue(t.Context(), "job")
		node.Close()
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: %q does not match %q", name, got, c.want)
		}
	}
}
