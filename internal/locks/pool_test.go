package locks

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func resourceNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("phone-%04d", i))
	}
	return names
}

// onPool runs a command on the key "k", and returns its first reply.
func (c *crowd) onPool(op Op, names ...string) Reply {
	c.lastRef++
	cmd := Command{Op: op, Session: 1, Ref: c.lastRef, Key: []byte("k"), Resource: []byte(names[0]), Resources: names, Value: []byte("broken"), Operator: true, Lease: time.Hour}
	binary.BigEndian.PutUint64(cmd.Ticket[:], c.lastRef<<3|uint64(c.cfg.Rank))
	before := len(c.fx.Replies)
	c.Do(0, &cmd, &c.fx)
	return c.fx.Replies[before]
}

// states describes the resources of the key "k".
func (c *crowd) states() string {
	var all []string
	for _, r := range c.View(0, []byte("k"), 0, 0).Resources {
		all = append(all, r.Name+":"+r.State.String())
	}
	return strings.Join(all, " ")
}

func TestNewResourcesServeACrowdInStepsAndInOrder(t *testing.T) {
	c := newSteppedCrowd()
	c.onPool(OpAddResources, "first")
	for range 301 {
		c.onPool(OpAcquire, "*")
	}
	granted := c.step(t, func() { c.onPool(OpAddResources, resourceNames(400)...) })
	granted = append(granted, c.step(t, func() { c.onPool(OpAcquire, "*") })...) // must not overtake
	if granted = append(granted, c.drain(t, 0)...); len(granted) != 301 || !slices.IsSorted(granted) {
		t.Errorf("granted %v", granted)
	}
}

func TestRemoveFailsACrowdInStepsEvenAcrossAFailover(t *testing.T) {
	c := newSteppedCrowd()
	c.onPool(OpAddResources, "gone", "kept")
	c.onPool(OpDisable, "gone")
	c.onPool(OpDisable, "kept")
	for range 200 {
		c.onPool(OpAcquire, "g*")
	}
	c.onPool(OpAcquire, "*")
	c.step(t, func() { c.onPool(OpRemoveResources, "gone") })
	if r := c.fx.Replies[1]; r.Code != NoSuchResource || r.Detail != `resource: nothing in this pool matches "g*"; it has "kept"` {
		t.Errorf("a waiter got %+v", r)
	}
	c.StepDown(&c.fx)
	c.Activate(0, 0, &c.fx)
	c.step(t, func() { c.ContinueActivation(0, 1, &c.fx) })
	c.drain(t, 0)
	if waiters := c.Stats().Waiters; waiters != 1 {
		t.Errorf("%d waiters are left", waiters)
	}
}

// newPoolOfPatterns returns a pool in which each of that many disabled resources has a waiter with a
// pattern of its own, and the tickets of those.
func newPoolOfPatterns(n int) (c *crowd, tickets []Ticket) {
	c = newSteppedCrowd()
	c.onPool(OpAddResources, resourceNames(n)...)
	for _, name := range resourceNames(n) {
		c.onPool(OpDisable, name)
		tickets = append(tickets, c.onPool(OpAcquire, name+"*").Ticket)
	}
	return c, tickets
}

func TestRemoveDoesNotCollectAllPatterns(t *testing.T) {
	const patterns = 500
	c, _ := newPoolOfPatterns(patterns)
	allocations := testing.AllocsPerRun(1, func() {
		c.onPool(OpAddResources, "spare")
		c.onPool(OpRemoveResources, "spare")
	})
	if allocations > patterns/5 {
		t.Errorf("%v allocations", allocations)
	}
}

// The waiters that leave include the one at which the first step has stopped.
func TestRemoveContinuesPastWaitersThatLeave(t *testing.T) {
	const patterns = 10 * testStep
	c, tickets := newPoolOfPatterns(patterns)
	c.step(t, func() { c.onPool(OpRemoveResources, resourceNames(patterns)[patterns-1]) })
	for _, ticket := range tickets[:2*testStep] {
		c.Apply(0, &Event{Kind: EventDequeue, Key: []byte("k"), Ticket: ticket, Reason: ByCancel})
	}
	c.drain(t, 0)
	if waiters, want := c.Stats().Waiters, patterns-2*testStep-1; waiters != want {
		t.Errorf("%d waiters are left, want %d", waiters, want)
	}
}

// A snapshot sends the waiters of a crowded key from last to first.
func TestPoolKeepsItsOrderThroughASplitSnapshot(t *testing.T) {
	c, follower := newCrowd(DefaultConfig()), newCrowd(DefaultConfig())
	c.onPool(OpAddResources, "only")
	c.onPool(OpDisable, "only")
	first := c.onPool(OpAcquire, "*").Ticket
	for range 10 {
		c.onPool(OpAcquire, "*")
	}
	c.fx.Reset()
	for cursor := c.Snapshot(0, 0, 2, &c.fx); cursor != 0; {
		cursor = c.Snapshot(0, cursor, 2, &c.fx)
	}
	c.replicateTo(follower.Table)
	follower.onPool(OpEnable, "only")
	if last := follower.fx.Events[len(follower.fx.Events)-1]; last.Kind != EventGrant || last.Ticket != first {
		t.Errorf("got %v for ticket %x, want a grant for %x", last.Kind, last.Ticket, first)
	}
}

// Otherwise a step-down would leave an empty pool, which refuses the next active node's locks.
func TestPoolEndsInTheStepOfItsLastWaiter(t *testing.T) {
	for waiters := range 2 * testStep {
		c := newSteppedCrowd()
		c.onPool(OpAddResources, "gone")
		c.onPool(OpDisable, "gone")
		for range waiters {
			c.onPool(OpAcquire, "*")
		}
		c.step(t, func() { c.onPool(OpRemoveResources, "gone") })
		c.drain(t, 0)
	}
}

func TestPoolLimitsRefuseAWholeAdd(t *testing.T) {
	cfg := DefaultConfig()
	c := newCrowd(cfg)
	names := resourceNames(MaxResources + 1)
	expect := func(got Reply, want Code, resources int) {
		t.Helper()
		if n := len(c.View(0, []byte("k"), 0, 0).Resources); got.Code != want || n != resources {
			t.Errorf("got %v and %d resources, want %v and %d", got.Code, n, want, resources)
		}
	}
	expect(c.onPool(OpAddResources, names...), LimitResources, 0)
	expect(c.onPool(OpAddResources, "fine", strings.Repeat("x", MaxResourceLength+1)), BadResource, 0)
	expect(c.onPool(OpAddResources, names[1:]...), ListChanged, MaxResources)
	c.onPool(OpAcquire, names[1])
	expect(c.onPool(OpRemoveResources, names[1]), ListChanged, MaxResources)
	expect(c.onPool(OpAddResources, names[0]), LimitResources, MaxResources) // the removed one is still held
	expect(c.onPool(OpAddResources, names[1:]...), ListChanged, MaxResources)

	cfg.MaxOwnerBytes = 10*resourceBytes + 500
	c = newCrowd(cfg)
	expect(c.onPool(OpAddResources, names[:11]...), LimitOwnerBytes, 0)
	expect(c.onPool(OpAddResources, names[:10]...), ListChanged, 10)
	c.cfg.MaxOwnerBytes = 10 * resourceBytes
	expect(c.onPool(OpAcquire, "*"), LimitOwnerBytes, 10)
	expect(c.onPool(OpDisable, names[0]), ListChanged, 10)

	cfg.MaxKeys = 0
	c = newCrowd(cfg)
	expect(c.onPool(OpAddResources, "a"), LimitKeys, 0)
}

// newSide returns a table of that rank, which is a copy of from unless that is nil.
func newSide(rank uint8, from *crowd) *crowd {
	cfg := DefaultConfig()
	cfg.Rank, cfg.KeepTombstones = rank, true
	c := newCrowd(cfg)
	if from != nil {
		var snapshot Effects
		from.Snapshot(0, 0, 1<<30, &snapshot)
		for i := range snapshot.Events {
			c.Apply(0, &snapshot.Events[i])
		}
	}
	return c
}

// Each side makes its changes to a pool with the resource "on", and the disabled "off". The result is
// the same whichever side merges, and although the tombstones are gone.
func TestMergeOfPoolLists(t *testing.T) {
	ops := map[string]Op{"add": OpAddResources, "remove": OpRemoveResources, "disable": OpDisable, "enable": OpEnable, "acquire": OpAcquire}
	for _, tc := range []struct{ a, b, want string }{
		{"add x", "add y", "off:disabled on:free x:free y:free"},
		{"remove on", "", "off:disabled"},
		{"remove on remove off", "", ""},
		{"enable off", "", "off:free on:free"},
		{"enable off", "disable off", "off:disabled on:free"},
		{"remove on", "disable on", "off:disabled"},
		{"remove on", "remove on add on", "off:disabled on:free"},
		{"remove off add off", "", "off:free on:free"},
		{"disable on enable on", "disable on", "off:disabled on:disabled"},
		{"remove on remove off", "acquire on", "on:held"},
		{"enable off acquire off", "acquire on", "off:held on:held"},
	} {
		for _, changes := range [][2]string{{tc.a, tc.b}, {tc.b, tc.a}} {
			common := newSide(0, nil)
			common.onPool(OpAddResources, "on", "off")
			common.onPool(OpDisable, "off")
			var sides [2]*crowd
			for i := range sides {
				side := newSide(uint8(1+i), common)
				for step := range slices.Chunk(strings.Fields(changes[i]), 2) {
					side.onPool(ops[step[0]], step[1])
				}
				side.TrimTombstones(side.tombstones.next, &side.fx)
				sides[i] = newSide(uint8(1+i), side) // as after a restart
			}
			third := newSide(3, nil) // it learns of the changes only through merges
			third.Merge(0, sides[0].Table, &third.fx)
			for _, c := range []*crowd{sides[0], third} {
				c.Merge(0, sides[1].Table, &c.fx)
				c.Merge(0, common.Table, &c.fx)
				if got := c.states(); got != tc.want || c.Check() != nil {
					t.Errorf("%q: got %q, want %q (%v)", changes, got, tc.want, c.Check())
				}
			}
		}
	}
}

// A node journals a disable and crashes before it answers. The client repeats it at the successor, where
// the resource is then enabled.
func TestMergeIgnoresAnUnansweredChangeOfAList(t *testing.T) {
	crashed := newSide(0, nil)
	crashed.onPool(OpAddResources, "on", "off")
	crashed.onPool(OpDisable, "off")
	successor := newSide(1, crashed)
	crashed.onPool(OpDisable, "on")
	crashed.onPool(OpDisable, "off") // which retires the disabling that the successor has
	successor.onPool(OpDisable, "on")
	successor.onPool(OpEnable, "on")
	crashed.MarkUnanswered()
	successor.Merge(0, crashed.Table, &successor.fx)
	if got := successor.states(); got != "off:disabled on:free" {
		t.Errorf("got %q", got)
	}
}

// A node journals a grant and crashes before it answers. At the successor, the resource goes out of
// service. Either the journal or the client's repeat shows that the grant was never sent.
func TestMergeDropsAnUnsentGrantOfAResourceThatIsOutOfService(t *testing.T) {
	for op, want := range map[Op]string{OpDisable: "broken:disabled spare:disabled", OpRemoveResources: "spare:disabled"} {
		for _, isRepeated := range []bool{false, true} {
			crashed := newSide(0, nil)
			crashed.onPool(OpAddResources, "broken", "spare")
			crashed.onPool(OpDisable, "spare")
			successor := newSide(1, crashed)
			unsent := crashed.onPool(OpAcquire, "*")
			successor.onPool(op, "broken")
			if isRepeated {
				successor.Do(0, &Command{Op: OpAcquire, Session: 1, Key: []byte("k"), Resource: []byte("*"), Ticket: unsent.Ticket}, &successor.fx)
			} else {
				crashed.MarkUnanswered()
			}
			waiters := successor.Stats().Waiters
			successor.Merge(0, crashed.Table, &successor.fx)
			if got := successor.states(); got != want || successor.Stats().Waiters != waiters {
				t.Errorf("%v, repeated %t: got %q and %+v", op, isRepeated, got, successor.Stats())
			}
		}
	}
}

func TestRetiredTokensAreLimited(t *testing.T) {
	c := newSide(0, nil)
	for range maxRetired/MaxResources + 1 {
		c.onPool(OpAddResources, resourceNames(MaxResources)...)
		c.onPool(OpRemoveResources, resourceNames(MaxResources)...)
	}
	if len(c.retired) != maxRetired || c.retired[maxRetired-1] != c.Stats().Highest || c.Stats().Keys != 0 {
		t.Errorf("%d tokens are kept; %+v", len(c.retired), c.Stats())
	}
}

// BenchmarkPool acquires and releases a resource. With waiters, each release is a handoff.
func BenchmarkPool(b *testing.B) {
	for _, waiters := range []int{0, 10_000} {
		for _, pattern := range []string{"*", "phone-*", "phone-0500"} {
			b.Run(fmt.Sprintf("waiters=%d/pattern=%s", waiters, pattern), func(b *testing.B) {
				c := newCrowd(DefaultConfig())
				c.onPool(OpAddResources, resourceNames(MaxResources)...)
				release := Command{Op: OpRelease, Session: 1, Key: []byte("k"), Token: c.onPool(OpAcquire, pattern).Token}
				for c.Stats().Waiters < waiters {
					c.onPool(OpAcquire, pattern)
				}
				for b.Loop() {
					c.fx.Reset()
					c.Do(0, &release, &c.fx)
					c.onPool(OpAcquire, pattern)
					release.Token = c.fx.Replies[1].Token
				}
			})
		}
	}
}
