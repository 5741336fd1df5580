package locks_test

import (
	"fmt"
	"strings"

	. "holdfast/internal/locks"
)

// coverage counts the commands, replies and events of a random test, to reveal cases that it never
// reached.
type coverage struct {
	ops            [256]int
	codes          [256]int
	eventKinds     [256]int
	endReasons     [256]int // EventEnd, by Reason
	dequeueReasons [256]int // EventDequeue, by Reason
	lostReasons    [256]int // Lost pushes, by Reason
	failedTries    int      // NotGranted replies to Try
	timeouts       int      // NotGranted replies after a wait
	steps          int
	weightedGrants int

	promotions int
	merges     int
	snapshots  int // snapshots that the follower has fully loaded
	prepends   int // EventPrepend in them
}

func (c *coverage) countCommand(op Op) {
	c.steps++
	c.ops[op]++
}

func (c *coverage) countEffects(fx *Effects) {
	for i := range fx.Replies {
		r := &fx.Replies[i]
		c.codes[r.Code]++
		switch {
		case r.Code == Lost:
			c.lostReasons[r.Reason]++
		case r.Code == NotGranted && r.Held:
			c.failedTries++
		case r.Code == NotGranted:
			c.timeouts++
		}
	}
	for i := range fx.Events {
		e := &fx.Events[i]
		c.eventKinds[e.Kind]++
		switch e.Kind {
		case EventGrant:
			c.weightedGrants += min(int(e.Weight), 1)
		case EventEnd:
			c.endReasons[e.Reason]++
		case EventDequeue:
			c.dequeueReasons[e.Reason]++
		}
	}
}

// report returns the counts as text, and a list of the required cases that were never reached.
func (c *coverage) report() (list, missing string) {
	var all, none strings.Builder
	add := func(what string, n int) {
		fmt.Fprintf(&all, "%12d  %s\n", n, what)
		if n == 0 {
			fmt.Fprintf(&none, "  %s\n", what)
		}
	}
	for op := OpAttach; int(op) < NumOps; op++ {
		add("command "+op.String(), c.ops[op])
	}
	for _, code := range Codes() {
		if code != LimitHolders && code != LimitResources && code != LimitRequests { // the first two have their own tests, and only the node sends LimitRequests
			add("reply "+code.String(), c.codes[code])
		}
	}
	add("reply not granted: taken", c.failedTries)
	add("reply not granted: wait over", c.timeouts)
	for kind := EventEpoch; kind <= EventDequeue; kind++ {
		add("event "+kind.String(), c.eventKinds[kind])
	}
	for _, r := range []Reason{ByRelease, ByExpiry, ByForce, ByWithdrawal} {
		add("grant ended "+r.String(), c.endReasons[r])
	}
	for _, r := range []Reason{ByTimeout, ByCancel, ByRemoval, ByDetach} {
		add("waiter left "+r.String(), c.dequeueReasons[r])
	}
	for _, r := range []Reason{ByExpiry, ByForce} {
		add("lost "+r.String(), c.lostReasons[r])
	}
	add("grant with a weight", c.weightedGrants)
	add("event version", c.eventKinds[EventVersion])
	add("event prepend", c.prepends)
	add("event trim", c.eventKinds[EventTrim])
	add("event ended", c.eventKinds[EventTombstone])
	add("grant ended superseded", c.endReasons[BySupersede])
	add("waiter left superseded", c.dequeueReasons[BySupersede])
	add("lost superseded", c.lostReasons[BySupersede])
	add("merges", c.merges)
	add("promotions", c.promotions)
	add("snapshots", c.snapshots)
	return all.String(), none.String()
}
