package codec

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
)

func TestSnapshotIsWithinStoredBytes(t *testing.T) {
	long := func(i, size int) string { return fmt.Sprintf("%0*d", size, i) }
	for name, shape := range map[string]func(i int, c *locks.Command){
		"short keys": func(int, *locks.Command) {},
		"long keys":  func(i int, c *locks.Command) { c.Key = []byte(long(i, locks.MaxKeyLength)) },
		"values":     func(i int, c *locks.Command) { c.Value = []byte(long(i, locks.MaxValueLength)) },
		"alternating origins": func(i int, c *locks.Command) {
			c.Origin = &locks.Origin{Owner: long(i%2, 128), Identity: long(0, 64), Transport: "http"}
		},
		"waiters of a long key": func(i int, c *locks.Command) {
			c.Key, c.Wait, c.Owner = []byte(long(0, locks.MaxKeyLength)), 1000*time.Hour, []byte(long(i%2, 1))
		},
		"weights": func(_ int, c *locks.Command) { c.Slots, c.Weight = 1000, 200 },
		"disabled resources": func(i int, c *locks.Command) {
			name := long(i/2, locks.MaxResourceLength)
			c.Op, c.Key, c.Resources, c.Resource = locks.OpAddResources, []byte("pool"), []string{name}, []byte(name)
			if i%2 == 1 {
				c.Op, c.Operator, c.Value = locks.OpDisable, true, []byte(strings.Repeat("x", locks.MaxValueLength))
				c.Origin = &locks.Origin{Owner: long(i, 256), Identity: long(i, 64)}
			}
		},
		"tombstones": func(_ int, c *locks.Command) { c.Flags = locks.Try },
	} {
		cfg := locks.DefaultConfig()
		cfg.KeepTombstones, cfg.ClockAtZero = true, 1<<49
		table, fx := locks.New(cfg), new(locks.Effects)
		fx.Recorder = fx
		table.Activate(0, 0, fx)
		table.RaiseVersion(0, locks.MaxVersion, fx)
		table.Do(0, &locks.Command{Op: locks.OpAttach, Session: 1, Origin: &locks.Origin{Transport: "native"}}, fx)
		now := locks.Time(0)
		for i := range 500 {
			now = now.Add(time.Second) // which defeats the delta encoding of tokens
			c := locks.Command{Op: locks.OpAcquire, Session: 1, Ref: uint64(i), Key: fmt.Append(nil, i), Lease: cfg.MaxLease - time.Duration(i)*time.Minute}
			binary.BigEndian.PutUint64(c.Ticket[:], uint64(i+1))
			shape(i, &c)
			fx.Reset()
			if table.Do(now, &c, fx); c.Flags == locks.Try {
				table.Do(now, &locks.Command{Op: locks.OpRelease, Session: 1, Key: c.Key, Token: fx.Replies[0].Token}, fx)
			}
		}
		fx.Reset()
		for cursor := table.Snapshot(now, 0, 100, fx); cursor != 0; {
			cursor = table.Snapshot(now, cursor, 100, fx)
		}
		if size, estimate := int64(len(new(Encoder).Encode(fx.Events))), table.StoredBytes(); size > estimate || size < estimate/3 || size < 5000 {
			t.Errorf("%s: the snapshot has %d bytes, and its estimate is %d", name, size, estimate)
		}
	}
}
