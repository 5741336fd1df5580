package ui

import (
	"testing"

	"holdfast/internal/locks"
)

// A viewer who guesses a fencing token or a ticket cannot confirm it without the node's secret.
func TestRowIDsOfAReaderDependOnASecret(t *testing.T) {
	v := locks.KeyView{
		Key: "k", Mode: locks.ModeExclusive, HoldersTotal: 1, WaitersTotal: 2,
		Holders: []locks.HolderView{{Token: 4711}}, Waiters: []locks.WaiterView{{Ticket: locks.Ticket{1}}, {Since: 5}},
	}
	ids := func(isOperator bool) [3]string {
		p := newKeyPage(&v, 0, isOperator, false)
		return [3]string{p.Holders[0].ID, p.Waiters[0].ID, p.Waiters[1].ID}
	}
	reader, operator, secret := ids(false), ids(true), rowSecret
	t.Cleanup(func() { rowSecret = secret })
	rowSecret = []byte("of another node")
	for i, id := range ids(false) {
		if id == reader[i] {
			t.Errorf("a reader's row %d is %s with any secret", i, id)
		}
	}
	if got := ids(true); got != operator {
		t.Errorf("an operator's rows are %s on one node and %s on another", operator, got)
	}
}
