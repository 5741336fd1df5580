package node

import (
	"testing"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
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

// An action can step the engine, which may freeze before the outer step's Unfreeze is executed.
func TestOvertakenUnfreezeDoesNotWakeTheTimer(t *testing.T) {
	n, _ := newFrozenNode(t)
	n.parkedBatches = make([]commandBatch, 1)
	now := n.beginSection()
	n.executeLocked(now, replica.Freeze{})
	n.executeLocked(now, replica.Unfreeze{})
	n.finishSection()
	if sleep := n.RunDue(); sleep == 0 || !n.Frozen() {
		t.Errorf("the timer sleeps for %v; frozen: %v", sleep, n.Frozen())
	}
}
