package journal

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// startRun runs l in a goroutine until stop is called, and returns once it is idle.
func startRun(t *testing.T, l *Log, o Owner) (stop func(), ended <-chan struct{}) {
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); l.Run(ctx, o) }()
	synctest.Wait()
	return stop, done
}

// A full disk is reported once, a new file is tried every second, and the journal recovers when
// space is available.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		l := mustOpen(t, m)
		o := newFakeOwner(l)
		stop, ended := startRun(t, l, o)
		o.set(1, 1)
		synctest.Wait()
		if durable, failures := o.reports(); durable != o.position || len(failures) != 0 {
			t.Fatalf("kept %v of %v, trouble %v", durable, o.position, failures)
		}
		before := o.position
		m.setFreeBytes(5)
		o.set(1, 2)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if durable, failures := o.reports(); durable != before || len(failures) != 1 || !errors.Is(failures[0], syscall.ENOSPC) {
			t.Errorf("kept %v, want %v; trouble %v, want that there is no space", durable, before, failures)
		}
		if state, at := replayState(t, mustOpen(t, m)); at != before || state[1] != 1 {
			t.Errorf("the file on the full disk has %v at %v", state, at)
		}
		m.setFreeBytes(-1)
		time.Sleep(time.Second)
		synctest.Wait()
		if durable, failures := o.reports(); durable != o.position || len(failures) != 2 || failures[1] != nil {
			t.Errorf("kept %v of %v, trouble %v", durable, o.position, failures)
		}
		o.set(1, 3) // an entry appended just before the stop must be written too
		stop()
		<-ended
		if state, at := replayState(t, mustOpen(t, m)); at != o.position || state[1] != 3 {
			t.Errorf("at the end the file has %v at %v, want %v", state, at, o.position)
		}
	})
}

// A stalled fsync is reported while it is still blocked, and the report is withdrawn when it
// returns.
func TestStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		l := mustOpen(t, m)
		o := newFakeOwner(l)
		stop, ended := startRun(t, l, o)
		m.beforeSync = func() error { time.Sleep(time.Minute); return nil }
		o.set(1, 1)
		time.Sleep(defaultStallTimeout + time.Second)
		synctest.Wait()
		if _, failures := o.reports(); len(failures) != 1 || failures[0] == nil {
			t.Errorf("trouble %v, want one", failures)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if durable, failures := o.reports(); len(failures) != 2 || failures[1] != nil || durable != o.position {
			t.Errorf("trouble %v, want that it is over; kept %v of %v", failures, durable, o.position)
		}
		stop()
		<-ended
	})
}

// Any other call can hang too, and blocks the writes behind it.
func TestStalledDirectory(t *testing.T) {
	for name, hook := range map[string]func(*memoryFS) *func() error{
		"create": func(m *memoryFS) *func() error { return &m.beforeCreate },
		"rename": func(m *memoryFS) *func() error { return &m.afterRename },
		"verify": func(m *memoryFS) *func() error { return &m.beforeVerify },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMemoryFS()
				resume := make(chan struct{})
				*hook(m) = func() error { <-resume; return nil }
				o := newFakeOwner(mustOpen(t, m))
				stop, ended := startRun(t, o.log, o)
				time.Sleep(2 * defaultStallTimeout)
				_, during := o.reports()
				close(resume)
				synctest.Wait()
				if _, after := o.reports(); len(during) != 1 || during[0] == nil || len(after) != 2 || after[1] != nil {
					t.Errorf("reported %v, and then %v", during, after)
				}
				stop()
				<-ended
			})
		})
	}
}

// If the new file cannot be created, entries still go to the current file and become durable.
func TestFailedCompactionDoesNotBlockAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		l := mustOpen(t, m)
		o := newFakeOwner(l)
		stop, ended := startRun(t, l, o)
		failed := false
		m.beforeCreate = func() error {
			o.set(2, 2)
			failed = true
			return syscall.ENOSPC
		}
		for i := 0; !failed; i++ { // until a compaction starts
			o.set(1, i)
			synctest.Wait()
		}
		if durable, failures := o.reports(); durable != o.position || len(failures) != 0 {
			t.Errorf("kept %v of %v, trouble %v", durable, o.position, failures)
		}
		stop()
		<-ended
	})
}

// Stopping during a compaction loses no entries, even with a SyncInterval.
func TestStopDuringCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		cfg := testConfig(m)
		cfg.SyncInterval = 100 * time.Millisecond
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		o := newFakeOwner(l)
		stop, ended := startRun(t, l, o)
		stopped := false
		m.beforeCreate = func() error {
			o.set(2, 2)
			stop()
			stopped = true
			return nil
		}
		for i := 0; !stopped; i++ { // until a compaction starts
			o.set(1, i)
			time.Sleep(cfg.SyncInterval)
			synctest.Wait()
		}
		<-ended
		if state, at := replayState(t, mustOpen(t, m)); at != o.position || state[2] != 2 {
			t.Errorf("at the end the file has %v at %v, want %v", state, at, o.position)
		}
	})
}

// All entries within one SyncInterval share one fsync.
func TestSyncIntervalBatchesFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(newMemoryFS())
		cfg.SyncInterval, cfg.minGrowthBytes = 100*time.Millisecond, 1<<30
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		o := newFakeOwner(l)
		stop, ended := startRun(t, l, o)
		before := l.Counts().Syncs
		for i := range 100 {
			o.set(1, i)
			time.Sleep(10 * time.Millisecond)
		}
		if n := l.Counts().Syncs - before; n < 8 || n > 11 {
			t.Errorf("%d fsyncs in a second, want about ten", n)
		}
		time.Sleep(cfg.SyncInterval)
		synctest.Wait()
		if durable, _ := o.reports(); durable != o.position {
			t.Errorf("kept %v of %v after the interval", durable, o.position)
		}
		stop()
		<-ended
	})
}

// Nothing waits for an entry that only stores the clock, so its stall counts from the next event.
func TestStallOfAnIdleWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		o := newFakeOwner(mustOpen(t, m))
		o.log.cfg.minGrowthBytes = 1 << 30
		stop, ended := startRun(t, o.log, o)
		defer func() { stop(); <-ended }()
		thaw := make(chan struct{})
		m.beforeSync = func() error { <-thaw; return nil }
		expectAfter := func(d time.Duration, reports int) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if _, got := o.reports(); len(got) != reports {
				t.Errorf("reported %v, want %d reports", got, reports)
			}
		}
		for range 2 {
			o.log.Append(o.now, o.position, nil, nil)
			expectAfter(time.Minute, 0)
		}
		o.set(1, 1)
		expectAfter(defaultStallTimeout-2*time.Second, 0)
		expectAfter(2*time.Second, 1)
		close(thaw)
		expectAfter(0, 2)
	})
}

// A replaced state waits for the disk like an event, although it leaves no entry pending.
func TestStallOfAnIdleWriteCountsFromInvalidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryFS()
		o := newFakeOwner(mustOpen(t, m))
		o.log.cfg.minGrowthBytes = 1 << 30
		stop, ended := startRun(t, o.log, o)
		defer func() { stop(); <-ended }()
		thaw := make(chan struct{})
		defer close(thaw)
		m.beforeSync = func() error { <-thaw; return nil }
		o.log.Append(o.now, o.position, nil, nil)
		time.Sleep(time.Minute)
		o.log.Invalidate()
		time.Sleep(defaultStallTimeout)
		synctest.Wait()
		if _, got := o.reports(); len(got) != 1 {
			t.Errorf("reported %v, want one stall", got)
		}
	})
}
