package web

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/nodetest"
)

// A command waits for a delayed reply up to its limit, and closes its session in any case.
func TestRunCommandWaitsForItsReply(t *testing.T) {
	const roundTrip = time.Second
	const limit = replyTimeout + 10*roundTrip
	for delay, answered := range map[time.Duration]bool{limit - 1: true, limit + 1: false} {
		synctest.Test(t, func(t *testing.T) {
			advanceToTokenClock()
			journal := new(nodetest.Gate)
			n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig(), Journal: journal, JournalFirst: true})
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(delay, func() { journal.Open(n) })
			start := time.Now()
			r, ok := newServer(t, Config{Node: n, RoundTrip: func() time.Duration { return roundTrip }}, nil).runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAcquire, Key: []byte("k")})
			if ok != answered || (r.Code == locks.Granted) != answered || time.Since(start) != min(delay, limit) {
				t.Errorf("with a delay of %v: %v, %t after %v", delay, r.Code, ok, time.Since(start))
			}
			if time.Sleep(time.Second); len(n.Clients()) != 0 {
				t.Errorf("with a delay of %v the session stays open", delay)
			}
		})
	}
}
