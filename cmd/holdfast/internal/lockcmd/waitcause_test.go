package lockcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/discover"
	"holdfast/cmd/holdfast/internal/display"
)

func TestCauseOfAWait(t *testing.T) {
	const (
		held     = `"holders":[{"owner":"a","connected":true}],"holders_total":1`
		read     = `"holders":[{"owner":"a","shared":true}],"holders_total":3,"waiters":[{"owner":"w"}]`
		own      = `{"owner":"me","key":"job","weight":1,"blocker":"a","holder":{},`
		indirect = `{"depth":1,"owner":"a","key":"db","blocker":"b","holder":{},`
		second   = own + `"position":2}`
	)
	for name, c := range map[string]struct {
		lock, node, chain, want string
	}{
		"free":             {want: `^$`},
		"first":            {lock: held, chain: own + `"position":1,"state":"root"}`, want: `^, held by a for \S+ \(connected[^;]*\)$`},
		"second":           {lock: held, chain: second, want: `\); queue position 2$`},
		"own label":        {lock: held, chain: own + `"state":"self"}`, want: `\); ` + display.SelfVerdict + `$`},
		"own and another":  {lock: held, chain: own + `"state":"self"},` + own + `"state":"root"}`, want: `\)$`},
		"indirect":         {lock: held, chain: second + "," + indirect + `"state":"root"}`, want: `2; a waits for db, blocked by b$`},
		"root and cycle":   {lock: held, chain: second + "," + indirect + `"state":"root"},` + indirect + `"state":"cycle"}`, want: `by b; cycle: `},
		"another key":      {lock: held, chain: second + `,{"key":"other"},` + indirect + `"state":"cycle"}`, want: `\); queue position 2$`},
		"another mode":     {lock: held, chain: own + `"shared":true},` + second, want: `\); queue position 2$`},
		"another weight":   {lock: held, chain: `{"owner":"me","key":"job","weight":2},` + second, want: `\); queue position 2$`},
		"largest table":    {lock: read, node: `"held":5000,"waiters":5000`, chain: second, want: `and by 2 others; queue position 2$`},
		"too large a scan": {lock: read, node: `"held":5000,"waiters":5001`, chain: second, want: `others; the first waiter, w, is a writer`},
	} {
		fields := map[string]string{discover.Path: `"may_read":true`, "/v1/lock": c.lock, "/v1/node": c.node, "/v1/owner": `"chain":[` + c.chain + "]"}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, "{%s}", fields[r.URL.Path])
		}))
		a := cli.NewApp("test", []string{"HOLDFAST_HTTP_ADDRS=" + node.URL}, io.Discard, io.Discard)
		got := NewWaitExplainer(a, &Flags{Owner: "me", weight: 1}).describeQueue(t.Context(), "job")
		node.Close()
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: %q does not match %q", name, got, c.want)
		}
	}
}
