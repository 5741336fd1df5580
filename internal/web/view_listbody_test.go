package web

import (
	"testing"
	"time"

	"holdfast/internal/locks"
)

// The scripts in testdata have the other cases. Their holders use HTTP, so they have no connection.
func TestListItemOfAHolderWithAConnection(t *testing.T) {
	row := locks.Row{Key: "a\"\u009b<é", Owner: "b\n", Mode: locks.ModeExclusive, Slots: 1, Used: 1, Holders: 1, Token: 8, LeaseEnds: locks.Time(time.Minute)}
	const start = `{"key":"a\"\u009b<é","state":"held","mode":"exclusive","slots":1,"slots_used":1,"holders":1,"owner":"b\n","token":8,` +
		`"held_for":10.5,"lease":49.5,"waiters":0,"oldest_wait":null,`
	for end, holder := range map[string]locks.Liveness{
		`"connected":true,"finished":false}`:                     {Connection: locks.Connected},
		`"connected":false,"finished":true}`:                     {Connection: locks.Disconnected, Finished: true},
		`"connected":false,"finished":false,"client_lost":true}`: {Connection: locks.Disconnected, Bound: true},
	} {
		if got := appendListItem(nil, &row, holder, locks.Time(10500*time.Millisecond), true); string(got) != start+end {
			t.Errorf("got  %s\nwant %s", got, start+end)
		}
	}
}
