package tokenmark

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/harness"
)

func TestMaintainStoresOnceASecond(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var calls, reportedMark uint64
		done := make(chan struct{})
		go func() {
			defer close(done)
			Maintain(ctx, d.Store, nil, func() uint64 { calls++; return 1000 * calls }, func(mark uint64) { reportedMark = mark }, func(err error) { t.Error(err) })
		}()
		time.Sleep(10*time.Second + time.Millisecond)
		synctest.Wait()
		cancel()
		<-done
		if calls != 10 || d.storedMark != 10_000 || reportedMark != d.storedMark {
			t.Errorf("asked %d times, kept %d and told %d in ten seconds, want 10, 10000 and 10000", calls, d.storedMark, reportedMark)
		}
	})
}

// When tokens jump, as after seeing another node's, the mark is stored without waiting for the next
// tick.
func TestMaintainStoresAJumpImmediately(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		moved, done := make(chan struct{}, 1), make(chan struct{})
		go func() {
			defer close(done)
			Maintain(ctx, d.Store, moved, func() uint64 { return 5000 }, func(uint64) {}, func(err error) { t.Error(err) })
		}()
		moved <- struct{}{}
		synctest.Wait()
		cancel()
		<-done
		if d.storedMark != 5000 {
			t.Errorf("kept %d, want 5000", d.storedMark)
		}
	})
}

// A write failure is reported immediately, then once a minute, and its recovery is reported too.
func TestMaintainReportsFailures(t *testing.T) {
	harness.NeedLinux(t, "/dev/full")
	d, _ := mustOpen(t, t.TempDir())
	var freed atomic.Bool
	d.openFile = func(path string) (*os.File, error) {
		if freed.Load() {
			return openForOverwrite(path)
		}
		return openOnFullDisk(path)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		start := time.Now()
		var at []time.Duration
		var errs []error
		mark, reportedMark := uint64(0), map[uint64]bool{}
		done := make(chan struct{})
		go func() {
			defer close(done)
			Maintain(ctx, d.Store, nil, func() uint64 { mark++; return mark }, func(kept uint64) { reportedMark[kept] = true }, func(err error) {
				at = append(at, time.Since(start))
				errs = append(errs, err)
			})
		}()
		time.Sleep(90*time.Second + time.Millisecond)
		synctest.Wait()
		freed.Store(true)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		cancel()
		<-done

		if len(errs) != 3 || !errors.Is(errs[0], syscall.ENOSPC) || !errors.Is(errs[1], syscall.ENOSPC) || errs[2] != nil {
			t.Fatalf("reports %v, want no space twice, then nil", errs)
		}
		if at[0] != time.Second || at[1] != 61*time.Second || at[2] != 91*time.Second {
			t.Errorf("reports at %v, want 1s, 61s and 91s", at)
		}
		if d.storedMark != 100 {
			t.Errorf("kept %d after the trouble, want 100", d.storedMark)
		}
		if len(reportedMark) != 11 || !reportedMark[0] || !reportedMark[100] {
			t.Errorf("told %v, want 0 and from 91 to 100", reportedMark)
		}
	})
}

// A mark is outdated once its reservation has run out, counted from before its write.
func TestMaintainReportsAnOutdatedMark(t *testing.T) {
	for delay, want := range map[time.Duration]bool{ReserveAhead - time.Millisecond: false, ReserveAhead: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			store := func(uint64) error {
				time.Sleep(delay)
				cancel()
				return nil
			}
			if got := Maintain(ctx, store, nil, func() uint64 { return 1 }, func(uint64) {}, nil); got != want {
				t.Errorf("after a write of %v: outdated is %v, want %v", delay, got, want)
			}
		})
	}
}
