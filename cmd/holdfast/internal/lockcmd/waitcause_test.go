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

func TestCauseOfAWaitForAPool(t *testing.T) {
	const lock = `"mode":"pool","holders_total":3,"waiters":[{"owner":"w","resource":"z"}],
		"holders":[{"owner":"ann","resource":"a1"},{"owner":"bob","resource":"a2"},{"owner":"cat","resource":"b1"}],
		"resources":[{"name":"a1"},{"name":"a2","reason":"worn","disabled_at":"2027-01-01T00:00:00Z"},
		{"name":"b1","reason":"removed"},{"name":"b2","reason":"flat","disabled_at":"2027-01-01T00:00:00Z"},{"name":"c"}]`
	fields := map[string]string{discover.Path: `"may_read":true`, "/v1/lock": lock}
	for pattern, want := range map[string]string{
		"a*": `^, held by ann \(a1\) for \S+ \([^;]*\)$`,
		"a2": `^: resource "a2" is disabled: worn$`,
		"b*": `^: every resource .* such as "b2": flat$`,
		"c":  `^$`,
	} {
		if got := describeQueueAt(t, fields, &Flags{Resource: pattern}); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: %q does not match %q", pattern, got, want)
		}
	}
}

// describeQueueAt returns the cause of a wait at a node whose responses have these fields, by path.
func describeQueueAt(t *testing.T, fields map[string]string, f *Flags) string {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, "{%s}", fields[r.URL.Path])
	}))
	defer node.Close()
	a := cli.NewApp("test", []string{"HOLDFAST_HTTP_ADDRS=" + node.URL}, io.Discard, io.Discard)
	return NewWaitExplainer(a, f).describeQueue(t.Context(), "job")
}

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
		got := describeQueueAt(t, fields, &Flags{Owner: "me", weight: 1})
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: %q does not match %q", name, got, c.want)
		}
	}
}
