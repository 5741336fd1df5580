package waitgraph

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
)

// labGraph runs a script on the pool "lab" with a1, a2 and b. OWNER:PATTERN acquires from it,
// OWNER:y acquires the lock y, and -NAME disables a resource.
func labGraph(script, owner string) *Graph {
	table, _ := tableOf(nil)
	do := func(c locks.Command) { table.Do(0, &c, new(locks.Effects)) }
	do(locks.Command{Op: locks.OpAddResources, Key: []byte("lab"), Resources: []string{"a1", "a2", "b"}})
	for word := range strings.FieldsSeq(script) {
		name, pattern, _ := strings.Cut(word, ":")
		c := locks.Command{Op: locks.OpAcquire, Session: 1, Key: []byte("lab"), Resource: []byte(pattern), Lease: time.Hour, Origin: &locks.Origin{Owner: name}}
		if pattern == "y" {
			c.Key, c.Resource = c.Resource, nil
		} else if pattern == "" {
			c.Op, c.Resource, c.Operator = locks.OpDisable, []byte(name[1:]), true
		}
		do(c)
	}
	return scanGraph(table, locks.Time(MinAge), owner)
}

func TestDeadlocksOnAPool(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"one holder runs", "A:* B:* C:* A:* B:*", ""},
		{"every holder waits", "A:* B:* C:* A:* B:* C:*", "[A B C]"},
		{"the holder that runs does not match", "A:a1 B:a2 C:b A:a* B:a*", "[A B]"},
		{"its resource is disabled", "A:a1 B:a2 C:b -b A:* B:*", "[A B]"},
		{"a holder waits for one that runs", "A:a1 B:a2 C:b A:a* B:b", ""},
		{"two names in opposite order", "A:a1 B:a2 A:a2 B:a1", "[A B]"},
		{"only disabled resources", "A:a1 B:a2 -a2 A:a2 B:a1", ""},
		{"a pool and a lock", "A:b B:y C:a1 A:y B:b", "[A B]"},
		{"a stuck waiter ahead holds nobody up", "A:b C:a1 B:y A:y D:b B:a1", ""},
	} {
		got := ""
		for _, d := range labGraph(c.script, "").Deadlocks() {
			got += fmt.Sprint(d.Owners)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOnlyMatchingHoldersBlockAWait(t *testing.T) {
	o := labGraph("A:a1 B:a2 C:b W:a1 W:a*", "W").Owner("W")
	var got string
	for _, link := range o.Chain {
		got += link.Pattern + ">" + link.Blocker.Origin.Owner + " "
	}
	if got != "a1>A a*>A a*>B " {
		t.Errorf("got %q", got)
	}
}
