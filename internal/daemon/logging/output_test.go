package logging

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeReader is a pipe whose reader the test controls, in virtual time.
type fakeReader struct {
	t *testing.T

	mu   sync.Mutex
	room int // writes that it still takes
	err  error
	text strings.Builder
}

func newFakeReader(t *testing.T) (*fakeReader, *Logger) {
	r := &fakeReader{t: t}
	logs := New(r, "text", "n1")
	logs.output.awaitWritable = r.awaitWritable
	return r, logs
}

func (r *fakeReader) set(room int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room, r.err = room, err
}

func (r *fakeReader) awaitWritable(timeout time.Duration) bool {
	for end := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		r.mu.Lock()
		writable := r.room > 0
		r.mu.Unlock()
		if writable || !time.Now().Before(end) {
			return writable
		}
	}
}

func (r *fakeReader) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.room == 0 || len(p) > 4096 {
		r.t.Errorf("a write of %d bytes would block", len(p))
	}
	if r.err != nil {
		return 0, r.err
	}
	r.room--
	return r.text.Write(p)
}

func (r *fakeReader) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

func infoRecord(msg string) slog.Record { return slog.NewRecord(time.Time{}, slog.LevelInfo, msg, 0) }

func endedContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestAuditLineWaitsForTheReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		logs.SetLevel("error")
		time.AfterFunc(time.Minute, func() { r.set(1, nil) })
		err := logs.lineWriter("audit")(t.Context(), infoRecord("kept"))
		if want := "level=INFO msg=kept node=n1 component=audit\n"; err != nil || r.String() != want {
			t.Errorf("got %q, %v; want %q", r, err, want)
		}
	})
}

// Lines that nobody waits for any more are written in order, without a later line to push them.
func TestRunWritesTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		go logs.Run(t.Context())
		var want strings.Builder
		for i := range 100 {
			if logs.lineWriter("web")(endedContext(), infoRecord(fmt.Sprint(i))) == nil {
				t.Error("an unwritten line is reported as written")
			}
			fmt.Fprintf(&want, "level=INFO msg=%d node=n1 component=web\n", i)
		}
		time.Sleep(time.Minute)
		r.set(1000, nil)
		time.Sleep(time.Second)
		if r.String() != want.String() {
			t.Errorf("got\n%s", r)
		}
	})
}

func TestFullBacklogDropsAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		const lines = 2000
		for round := 1; round <= 2; round++ { // the second finds the backlog's room again
			r.set(0, nil)
			r.text.Reset()
			for range lines {
				logs.lineWriter("web")(endedContext(), infoRecord(strings.Repeat("x", 1000)))
			}
			r.set(2*lines, nil)
			logs.root.Info("resumed")
			kept := strings.Count(r.String(), "msg=x")
			if kept < 1000 || kept > 1050 || !strings.Contains(r.String(), fmt.Sprintf("lost=%d\n", lines-kept)) {
				t.Errorf("round %d: %d lines were kept, and the log ends with %q", round, kept, r.String()[r.text.Len()-300:])
			}
		}
	})
}

// Queued lines must not make ordinary ones, which lock requests write, wait again.
func TestOnlyTheFirstLineOfAStallWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		for range 2 {
			began := time.Now()
			for range 5 {
				logs.root.Info("ordinary")
				logs.lineWriter("web")(endedContext(), infoRecord("action"))
			}
			if waited := time.Since(began); waited != writeTimeout {
				t.Errorf("waited %v, want %v", waited, writeTimeout)
			}
			r.set(100, nil)
			logs.Flush(t.Context())
			r.set(0, nil)
		}
		if got := strings.Count(r.String(), "msg=action"); got != 10 {
			t.Errorf("%d actions in\n%s", got, r)
		}
	})
}

// The audit log takes every page that a slow reader frees, which must not cost the role changes.
func TestOrdinaryLinesWaitBesideTheAuditLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		logs.SetLevel("debug")
		log, write := logs.Component("node"), logs.lineWriter("audit")
		for range 10 {
			r.set(5, nil)
			for range 10 {
				write(endedContext(), infoRecord("audited"))
			}
			log.Info("role changed", "event", "role")
			log.Debug("granted")
		}
		r.set(1000, nil)
		logs.Flush(t.Context())
		if got := r.String(); strings.Count(got, "role changed") != 10 || strings.Count(got, "msg=audited") != 100 || strings.Contains(got, "granted") {
			t.Errorf("got\n%s", got)
		}
	})
}

func TestOrdinaryLinesLeaveRoomForActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		long := strings.Repeat("x", 1000)
		for range 2000 {
			logs.root.Info(long, "event", "role")
		}
		for range 800 {
			logs.lineWriter("web")(endedContext(), infoRecord("action"+long))
		}
		r.set(10_000, nil)
		logs.Flush(t.Context())
		kept := strings.Count(r.String(), "event=role")
		if actions := strings.Count(r.String(), "msg=action"); actions != 800 || kept < 100 || !strings.Contains(r.String(), fmt.Sprintf("lost=%d\n", 2000-kept)) {
			t.Errorf("%d actions and %d other lines were kept", actions, kept)
		}
	})
}

// A line that is longer than the pipe's room neither blocks nor gets another line in its middle.
func TestLongLineIsWrittenInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		long := strings.Repeat("x", 10_000)
		r.set(1, nil)
		logs.SetLevel("debug")
		logs.root.Info(long)
		logs.root.Debug("dropped")
		r.set(100, nil)
		logs.root.Info("next")
		lines := strings.Split(r.String(), "\n")
		if len(lines) != 4 || !strings.HasSuffix(lines[0], "msg="+long+" node=n1") || !strings.HasSuffix(lines[1], "lost=1") {
			t.Errorf("got %q", strings.ReplaceAll(r.String(), long, "LONG"))
		}
	})
}

// A named pipe can get a new reader.
func TestFailedWritesAreCounted(t *testing.T) {
	r, logs := newFakeReader(t)
	r.set(100, syscall.EPIPE)
	logs.root.Info("first")
	logs.root.Info("second")
	if err := logs.lineWriter("audit")(t.Context(), infoRecord("third")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("got %v, want EPIPE", err)
	}
	r.set(100, nil)
	if err := logs.lineWriter("audit")(t.Context(), infoRecord("fourth")); err != nil {
		t.Error(err)
	}
	if got := r.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "lost=3\nlevel=INFO msg=fourth") {
		t.Errorf("got %q", got)
	}
}

// A line frees its room in the backlog however it leaves, so a later stall can queue as much as the first.
func TestBacklogKeepsItsRoom(t *testing.T) {
	for name, err := range map[string]error{"written": nil, "failed": syscall.ENOSPC} {
		for _, size := range []int{1000, 3 * maxWriteBytes} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r, logs := newFakeReader(t)
					long := strings.Repeat("x", size)
					r.set(1<<30, err)
					for range 2 * maxBacklogBytes / size {
						logs.root.Info(long, "event", "role")
					}
					r.set(0, nil)
					const queued = 10
					for range queued {
						logs.root.Info("stalled"+long, "event", "role")
					}
					r.set(1<<30, nil)
					logs.Flush(t.Context())
					if kept := strings.Count(r.String(), "msg=stalled"); kept != queued || logs.output.backlogBytes != 0 {
						t.Errorf("%d of %d lines were kept, and the empty backlog counts %d bytes", kept, queued, logs.output.backlogBytes)
					}
				})
			})
		}
	}
}

// An audit line does not wait, so it must not use up the wait that a briefly busy reader is given.
func TestLineAfterAnAuditLineWaitsForABusyReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		time.AfterFunc(writeTimeout/2, func() { r.set(100, nil) })
		logs.lineWriter("audit")(endedContext(), infoRecord("audited"))
		logs.root.Info("stopped")
		if want := "level=INFO msg=audited node=n1 component=audit\n"; !strings.HasPrefix(r.String(), want) || !strings.Contains(r.String(), "msg=stopped") {
			t.Errorf("got %q, want both lines in order", r)
		}
	})
}
