//go:build linux

package cluster

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The checker detects a violation of each guarantee, and accepts the same history if a declared
// fault window excuses it.
func TestChecker(t *testing.T) {
	harness.Slow(t)
	const lease = time.Hour
	hold := func(token uint64, asked, granted, ended instant) *grantRecord {
		return &grantRecord{client: "c", key: "k", token: token, lease: lease, hasTicket: true, sentAt: asked, grantedAt: granted, releasedAt: ended}
	}
	queued := func(a *grantRecord, read instant) *grantRecord { a.queuedAt = read; return a }
	short := func(a *grantRecord) *grantRecord { a.lease = 5; return a }
	during := func(kind faultKind) []faultWindow { return []faultWindow{{kind, 10, 20}} }
	result := func(token uint64, release, holds bool, asked, answered instant) tokenResult {
		return tokenResult{key: "k", token: token, isRelease: release, wasHeld: holds, lease: lease, sentAt: asked, answeredAt: answered}
	}
	again := func(v tokenResult) tokenResult { v.retried = true; return v }
	for name, c := range map[string]struct {
		attempts []*grantRecord
		verdicts []tokenResult
		faults   []faultWindow
		want     string // "" = nothing is found
	}{
		"nothing":              {},
		"one after the other":  {attempts: []*grantRecord{hold(8, 1, 2, 3), hold(16, 1, 4, 5), hold(24, 6, 7, 0)}},
		"token twice":          {attempts: []*grantRecord{hold(8, 1, 2, 3), hold(8, 4, 5, 6)}, want: "issued twice"},
		"token twice, split":   {attempts: []*grantRecord{hold(8, 11, 12, 13), hold(8, 14, 15, 16)}, faults: during(faultSplitBrain), want: "issued twice"},
		"token goes back":      {attempts: []*grantRecord{hold(16, 1, 2, 3), hold(8, 4, 5, 6)}, want: "out of order"},
		"goes back in a crash": {attempts: []*grantRecord{hold(16, 11, 12, 13), hold(8, 14, 15, 16)}, faults: during(faultCrash), want: "out of order"},
		"goes back, split":     {attempts: []*grantRecord{hold(16, 11, 12, 13), hold(8, 14, 15, 16)}, faults: during(faultSplitBrain)},
		"asked at once":        {attempts: []*grantRecord{hold(16, 1, 2, 3), hold(8, 1, 4, 5)}},
		"passed over":          {attempts: []*grantRecord{queued(hold(16, 1, 9, 10), 3), hold(8, 4, 5, 6)}, want: "out of order"},
		"place lost":           {attempts: []*grantRecord{queued(hold(16, 1, 29, 30), 15), hold(8, 21, 25, 26)}, faults: during(faultCrash)},
		"place lost too late":  {attempts: []*grantRecord{queued(hold(16, 1, 29, 30), 5), hold(8, 21, 25, 26)}, faults: during(faultCrash), want: "out of order"},
		"two holders":          {attempts: []*grantRecord{hold(8, 1, 2, 6), hold(16, 3, 4, 5)}, want: "two holders"},
		"two, one to the end":  {attempts: []*grantRecord{hold(8, 1, 2, 0), hold(16, 3, 4, 5)}, want: "two holders"},
		"two, one long before": {attempts: []*grantRecord{hold(8, 1, 2, 20), hold(16, 10, 11, 12), hold(24, 1, 30, 31)}, want: "two holders"},
		"two after a crash":    {attempts: []*grantRecord{hold(8, 10, 11, 30), hold(16, 21, 22, 23)}, faults: during(faultCrash)},
		"two, before a crash":  {attempts: []*grantRecord{hold(8, 1, 2, 30), hold(16, 21, 22, 23)}, faults: during(faultCrash), want: "two holders"},
		"lease ran out":        {attempts: []*grantRecord{short(hold(8, 1, 2, 0)), hold(16, 3, 7, 8)}},
		"held":                 {attempts: []*grantRecord{hold(8, 1, 2, 9)}, verdicts: []tokenResult{result(8, false, true, 5, 6), result(8, true, true, 9, 10)}},
		"lost":                 {attempts: []*grantRecord{hold(8, 1, 2, 0)}, verdicts: []tokenResult{result(8, false, false, 5, 6)}, want: "is lost"},
		"lost, in a crash":     {attempts: []*grantRecord{hold(8, 10, 11, 0)}, verdicts: []tokenResult{result(8, false, false, 25, 26)}, faults: during(faultCrash)},
		"lost, before a crash": {attempts: []*grantRecord{hold(8, 1, 2, 0)}, verdicts: []tokenResult{result(8, false, false, 25, 26)}, faults: during(faultCrash), want: "is lost"},
		"lost at its end":      {attempts: []*grantRecord{short(hold(8, 1, 2, 0))}, verdicts: []tokenResult{result(8, false, false, 7, 8)}},
		"extended, then lost": {attempts: []*grantRecord{short(hold(8, 1, 2, 0))},
			verdicts: []tokenResult{result(8, false, true, 3, 4), result(8, false, false, 30, 31)}, want: "is lost"},
		"released twice":     {attempts: []*grantRecord{hold(8, 1, 2, 3)}, verdicts: []tokenResult{result(8, true, true, 3, 4), result(8, true, false, 5, 6)}},
		"comes back":         {attempts: []*grantRecord{hold(8, 1, 2, 3)}, verdicts: []tokenResult{result(8, true, true, 3, 4), result(8, false, true, 5, 6)}, want: "reappeared"},
		"back after a crash": {attempts: []*grantRecord{hold(8, 1, 2, 11)}, verdicts: []tokenResult{result(8, true, true, 11, 12), result(8, false, true, 25, 26)}, faults: during(faultCrash)},
		"released, by repeat": {attempts: []*grantRecord{hold(8, 1, 2, 3)},
			verdicts: []tokenResult{again(result(8, true, false, 3, 4)), result(8, true, false, 5, 6)}},
		"back after a repeat": {attempts: []*grantRecord{hold(8, 1, 2, 3)},
			verdicts: []tokenResult{again(result(8, true, false, 3, 4)), result(8, false, true, 5, 6)}, want: "reappeared"},
		"lost, by repeat": {attempts: []*grantRecord{hold(8, 1, 2, 0)}, verdicts: []tokenResult{again(result(8, false, false, 3, 4))}, want: "is lost"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory()
			h.grants, h.results, h.faults = c.attempts, c.verdicts, c.faults
			got := h.violationsLocked()
			switch {
			case c.want == "" && len(got) > 0:
				t.Errorf("found %q in a good history", got)
			case c.want != "" && (len(got) == 0 || !strings.Contains(got[0], c.want)):
				t.Errorf("found %q, want one with %q", got, c.want)
			}
		})
	}
}

// An acquire counts as queued only if the probe behind it gets "not the holder" first. A node that
// steps down redirects both requests, in either order.
func TestProbeConfirmsQueuePosition(t *testing.T) {
	harness.Slow(t)
	notHolder := wire.Reply{Op: wire.OpRelease, Status: wire.StatusNone, ID: 2}
	probeMoved := wire.Reply{Op: wire.OpRelease, Status: wire.StatusMoved, ID: 2}
	acquireMoved := wire.Reply{Op: wire.OpAcquire, Status: wire.StatusMoved, ID: 1}
	for name, c := range map[string]struct {
		answers []wire.Reply
		want    bool
	}{
		"queued":                  {[]wire.Reply{notHolder}, true},
		"queued, then redirected": {[]wire.Reply{notHolder, acquireMoved}, true},
		"acquire redirected":      {[]wire.Reply{acquireMoved, notHolder}, false},
		"probe redirected":        {[]wire.Reply{probeMoved, acquireMoved}, false},
		"no response":             {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			here, there := net.Pipe()
			go io.Copy(io.Discard, there)
			x, proven := harness.NewPipeline(here, nil), false
			if _, err := x.SendAcquire(harness.Acquire("k", time.Minute), func() { proven = true }); err != nil {
				t.Fatal(err)
			}
			for _, r := range c.answers {
				if _, err := there.Write(wire.AppendReply(nil, &r)); err != nil {
					t.Fatal(err)
				}
			}
			there.Close()
			<-x.Closed()
			if proven != c.want {
				t.Errorf("queue position confirmed: %v, want %v", proven, c.want)
			}
		})
	}
}
