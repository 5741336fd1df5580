package locks

import (
	"fmt"
	"testing"
	"time"
)

// do runs a command, and returns its first reply.
func (c *crowd) do(cmd Command) Reply {
	c.lastRef++
	cmd.Session, cmd.Ref, cmd.Lease = 1, c.lastRef, time.Hour
	before := len(c.fx.Replies)
	c.Do(0, &cmd, &c.fx)
	return c.fx.Replies[before]
}

func TestDiskLimitRefusesOnlyGrowth(t *testing.T) {
	c := newCrowd(DefaultConfig())
	c.onPool(OpAddResources, "free", "spare")
	held, shared := []byte("held"), []byte("shared")
	token := c.do(Command{Op: OpAcquire, Key: held, Ticket: Ticket{1}}).Token
	c.do(Command{Op: OpAcquire, Key: held, Ticket: Ticket{2}})
	c.do(Command{Op: OpAcquire, Key: shared, Flags: Shared})
	c.SetDiskLimit(1)
	for _, step := range []struct {
		what string
		got  Reply
		want Code
	}{
		{"a new key", c.do(Command{Op: OpAcquire, Key: []byte("new")}), LimitDisk},
		{"a waiter", c.do(Command{Op: OpAcquire, Key: held}), LimitDisk},
		{"a further holder", c.do(Command{Op: OpAcquire, Key: shared, Flags: Shared}), LimitDisk},
		{"the holder of a resource", c.onPool(OpAcquire, "*"), LimitDisk},
		{"a new resource", c.onPool(OpAddResources, "more"), LimitDisk},
		{"a try", c.do(Command{Op: OpAcquire, Key: held, Flags: Try}), NotGranted},
		{"a repeat", c.do(Command{Op: OpAcquire, Key: held, Ticket: Ticket{1}}), Granted},
		{"a disable", c.onPool(OpDisable, "spare"), ListChanged},
		{"an extension", c.do(Command{Op: OpExtend, Key: held, Token: token}), Extended},
		{"a release", c.do(Command{Op: OpRelease, Key: held, Token: token}), Released},
		{"the waiter behind it", c.do(Command{Op: OpAcquire, Key: held, Ticket: Ticket{2}}), Granted},
	} {
		if step.got.Code != step.want {
			t.Errorf("%s: got %v, want %v", step.what, step.got.Code, step.want)
		}
	}

	follower := New(DefaultConfig())
	follower.SetDiskLimit(1)
	follower.Apply(0, &Event{Kind: EventClear})
	c.replicateTo(follower)
	if follower.StoredBytes() != c.StoredBytes() || !follower.IsAtDiskLimit() {
		t.Errorf("a follower has %d of %d bytes; at its limit: %t", follower.StoredBytes(), c.StoredBytes(), follower.IsAtDiskLimit())
	}

	c.SetDiskLimit(c.StoredBytes() + 2*resourceBytes)
	if r := c.onPool(OpAddResources, resourceNames(3)...); r.Code != LimitDisk {
		t.Errorf("resources that would pass the limit: got %v", r.Code)
	}
}

// While a peer is down, nothing else trims the tombstones.
func TestTombstonesNeverUseUpTheDiskLimit(t *testing.T) {
	cfg := DefaultConfig()
	cfg.KeepTombstones = true
	c := newCrowd(cfg)
	for _, limit := range []int64{NoDiskLimit, 4000} {
		c.SetDiskLimit(limit)
		for i := range 1000 {
			key := fmt.Append(nil, i)
			r := c.do(Command{Op: OpAcquire, Key: key})
			c.do(Command{Op: OpRelease, Key: key, Token: r.Token})
			if r.Code != Granted || c.StoredBytes() > limit || c.tombstones.size() == 0 {
				t.Fatalf("limit %d, acquire %d: %v, with %d bytes and %d tombstones", limit, i, r.Code, c.StoredBytes(), c.tombstones.size())
			}
		}
	}
}
