package store

import (
	"os"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

const (
	entryTime = replica.Time(5e15) // of the fixture's entries
	quietTime = 1000 * time.Hour
)

func (f *fixture) expectQuietTime(what string, counted bool) {
	f.Helper()
	f.reopen()
	if passed := f.store.Now().Sub(entryTime); passed < 0 || passed > quietTime+time.Hour || (passed >= quietTime) != counted {
		f.Errorf("%s: the clock continues %v after the last entry", what, passed)
	}
}

func TestQuietTimeCountsOnlyAfterItsEntry(t *testing.T) {
	f := newFixture(t)
	f.must(f.store.SaveClock(entryTime.Add(quietTime)))
	f.appendEntry(1)
	f.expectQuietTime("saved before the first entry", false)
	f.must(f.store.SaveClock(entryTime.Add(quietTime)))
	f.expectQuietTime("saved after a restart", true)
	f.appendEntry(1) // as by a release that does not know the file
	f.expectQuietTime("saved before the last entry", false)
	f.appendEntry(1)
	f.must(f.store.SaveClock(entryTime.Add(quietTime)))
	f.expectQuietTime("saved after a write", true)
}

func TestDamagedClockFileIsIgnored(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(1)
	f.must(f.store.SaveClock(entryTime.Add(quietTime)))
	whole, err := os.ReadFile(f.store.clockPath())
	f.must(err)
	for i := range whole {
		whole[i] ^= 0x10
		for _, damaged := range [][]byte{whole, whole[:i]} {
			f.must(os.WriteFile(f.store.clockPath(), damaged, 0o600))
			if passed := f.store.Now().Sub(entryTime); passed < 0 || passed > time.Hour {
				t.Errorf("byte %d of %d: the clock continues %v after the last entry", i, len(damaged), passed)
			}
		}
		whole[i] ^= 0x10
	}
}

// Counting the quiet time as downtime too would end a lease early.
func TestQuietTimeCountsOnce(t *testing.T) {
	f := newFixture(t)
	uptime := time.Hour
	f.store.clock = journal.VirtualClock(func() time.Duration { return uptime })
	f.appendEntry(1)
	for quiet := time.Minute; quiet <= 3*time.Minute; quiet += time.Minute {
		uptime = time.Hour + quiet
		f.must(f.store.SaveClock(entryTime.Add(quiet)))
		if passed := f.store.Now().Sub(entryTime); passed != quiet {
			t.Errorf("the clock continues %v after the last entry, want %v", passed, quiet)
		}
	}
}
