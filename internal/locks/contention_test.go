package locks

import (
	"testing"
	"time"
)

// A waiter gets its key although some holders never yield, whether or not they have asked for notices.
// No step notifies more than a batch, and a small request does not make everybody yield.
func TestNoticesReachEnoughHolders(t *testing.T) {
	const slots = 100
	for name, tt := range map[string]struct {
		deaf, stubborn int // the first holders: those without Contended, and those that ignore it
		waiters        []Command
		within         time.Duration
		mostNotified   int
	}{
		"a weight":                 {deaf: 1, waiters: []Command{{Slots: slots, Weight: 99}}, mostNotified: 99},
		"a resize":                 {stubborn: 1, waiters: []Command{{Slots: 2, Resize: true}}, mostNotified: slots},
		"behind a light waiter":    {deaf: 1, waiters: []Command{{Slots: slots}, {Slots: slots, Weight: 90}}, mostNotified: 99},
		"most have not asked":      {deaf: 99, waiters: []Command{{Slots: slots}}, mostNotified: 1},
		"whole batches stay":       {stubborn: 40, waiters: []Command{{Slots: slots, Weight: 60}}, within: 10 * time.Second, mostNotified: slots},
		"few slots for a few jobs": {waiters: []Command{{Slots: slots}, {Slots: slots}, {Slots: slots}}, mostNotified: maxNotified + 2},
	} {
		t.Run(name, func(t *testing.T) {
			table, now, key := New(DefaultConfig()), Time(0), []byte("pool")
			var fx Effects
			table.Activate(now, 0, &fx)
			table.RaiseVersion(now, MaxVersion, &fx)
			yields, notified := map[Token]bool{}, map[Token]bool{}
			var leaving []Token
			step := func(run func()) {
				fx.Reset()
				run()
				pushes := 0
				for _, r := range fx.Replies {
					if r.Code != ContendedPush {
						continue
					}
					pushes++
					if yields[r.Token] && !notified[r.Token] {
						leaving = append(leaving, r.Token)
					}
					notified[r.Token] = true
				}
				if pushes > maxNotified {
					t.Fatalf("%d notices in one step", pushes)
				}
			}
			do := func(op Op, c Command) {
				c.Op, c.Session, c.Key, c.Lease = op, 1, key, time.Hour
				step(func() { table.Do(now, &c, &fx) })
			}
			do(OpAttach, Command{Origin: new(Origin)})
			for i := range slots {
				c := Command{Slots: slots}
				if i >= tt.deaf {
					c.Flags = Contended
				}
				do(OpAcquire, c)
				yields[fx.Replies[0].Token] = i >= tt.deaf+tt.stubborn
			}
			for _, c := range tt.waiters {
				do(OpAcquire, c)
			}
			for len(leaving) > 0 || table.NextDeadline() < Time(time.Hour) {
				if len(leaving) > 0 {
					do(OpRelease, Command{Token: leaving[0]})
					leaving = leaving[1:]
					continue
				}
				now = table.NextDeadline()
				if now > Time(tt.within) && table.Stats().Waiters > 0 {
					break
				}
				step(func() { table.Advance(now, 0, &fx) })
			}
			if waiters := table.Stats().Waiters; waiters > 0 || len(notified) > tt.mostNotified {
				t.Errorf("%d still wait, and %d holders were notified", waiters, len(notified))
			}
		})
	}
}
