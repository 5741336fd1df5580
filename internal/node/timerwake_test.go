package node

import (
	"testing"

	"holdfast/internal/locks"
)

// A node that shuts down just after a promotion never finishes the activation.
func TestStoppedNodeDoesNotWakeItsTimer(t *testing.T) {
	n, err := New(Config{Name: "n1", Table: locks.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	n.RunDue()
	for len(n.timerWake) > 0 {
		<-n.timerWake
	}
	n.activating, n.stopped = true, true
	if n.RunDue(); len(n.timerWake) > 0 {
		t.Error("the timer has woken itself, and would spin")
	}
}
