package journal

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

// transcript is the disk, the Owner and the logger of a running journal. It records each call with its
// time on the fake clock.
type transcript struct {
	t     *testing.T
	log   *Log
	disk  *memoryFS
	began time.Time
	stop  func() // ends Run, and waits for it

	mu         sync.Mutex // guards the fields below
	text       strings.Builder
	hooks      map[string][]func() error // for the next calls that begin with the key
	files      int                       // created so far
	position   replica.Position
	incomplete bool // the Owner can supply no snapshot
	chunkBytes []int
	nextChunk  int
}

func newTranscript(t *testing.T, interval time.Duration) *transcript {
	s := &transcript{t: t, disk: newMemoryFS(), began: time.Now(), hooks: map[string][]func() error{}, chunkBytes: []int{10, 10}}
	cfg := testConfig(s)
	cfg.SyncInterval = interval
	cfg.Log = slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
	var err error
	if s.log, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	return s
}

// call records a call, and returns the result of its hook, if it has one.
func (s *transcript) call(format string, args ...any) (err error) {
	line := fmt.Sprintf(format, args...)
	var hook func() error
	s.mu.Lock()
	fmt.Fprintf(&s.text, "%-7v %s\n", time.Since(s.began), line)
	for prefix, hooks := range s.hooks {
		if strings.HasPrefix(line, prefix) && len(hooks) > 0 {
			hook, s.hooks[prefix] = hooks[0], hooks[1:]
		}
	}
	s.mu.Unlock()
	if hook != nil {
		if err = hook(); err != nil {
			s.call("  fails")
		}
	}
	return err
}

// on runs hook in the next call that begins with prefix and has none yet.
func (s *transcript) on(prefix string, hook func() error) {
	s.change(func() { s.hooks[prefix] = append(s.hooks[prefix], hook) })
}

func (s *transcript) fail(prefix string) { s.on(prefix, func() error { return syscall.EIO }) }

func (s *transcript) block(prefix string, d time.Duration) {
	s.on(prefix, func() error { time.Sleep(d); return nil })
}

func (s *transcript) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *transcript) start() {
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan struct{})
	s.stop = sync.OnceFunc(func() {
		s.call("> stop")
		cancel()
		<-done
	})
	go func() {
		defer close(done)
		s.log.Run(ctx, s)
	}()
	synctest.Wait()
}

// startQuietly leaves the writing of the first file out of the transcript.
func (s *transcript) startQuietly() {
	s.start()
	s.wait(s.log.cfg.SyncInterval)
	s.change(s.text.Reset)
}

func (s *transcript) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// add appends an entry. append also waits until Run is idle or blocked.
func (s *transcript) add(bytes int) {
	var at replica.Position
	s.change(func() { s.position.Seq++; at = s.position })
	s.call("> append %d, of %d bytes", at.Seq, bytes)
	s.log.Append(1, at, nil, make([]byte, bytes))
}

func (s *transcript) append(bytes int) {
	s.add(bytes)
	synctest.Wait()
}

// finish stops Run, and returns the transcript with the metrics and what a restart would find.
func (s *transcript) finish() string {
	s.stop()
	_, at := replayState(s.t, mustOpen(s.t, s.disk))
	s.call("= %+v; %d files; a restart finds entry %d", s.log.Counts(), len(s.disk.files), at.Seq)
	return s.text.String()
}

func (s *transcript) CaptureChunk(first bool) (complete bool) {
	s.call("capture first=%v", first)
	s.change(func() {
		if complete = !s.incomplete; !complete {
			return
		}
		if first {
			s.nextChunk = 0
		}
		s.nextChunk++
		s.log.AppendChunk(1, s.position, nil, make([]byte, s.chunkBytes[s.nextChunk-1]), first, s.nextChunk == len(s.chunkBytes))
	})
	return complete
}

func (s *transcript) OnDurable(at replica.Position) { s.call("durable %d", at.Seq) }
func (s *transcript) OnJournalError(err error)      { s.call("error %q", fmt.Sprint(err)) }

func (s *transcript) Write(logLine []byte) (int, error) {
	return len(logLine), s.call("%s", strings.TrimSpace(string(logLine)))
}

func (s *transcript) Open(name string) (io.ReadCloser, error) { return s.disk.Open(name) }

func (s *transcript) Verify(string) error { return nil }

func (s *transcript) StateBytes() int64 { return 0 }

func (s *transcript) Create(name string) (File, error) {
	if err := s.call("create %s", name); err != nil {
		return nil, err
	}
	s.files++
	f, err := s.disk.Create(name)
	return transcribedFile{f, s, s.files}, err
}

func (s *transcript) Rename(from, to string) error {
	if err := s.call("rename %s to %s", from, to); err != nil {
		return err
	}
	return s.disk.Rename(from, to)
}

func (s *transcript) Remove(name string) error {
	if err := s.call("remove %s", name); err != nil {
		return err
	}
	return s.disk.Remove(name)
}

// transcribedFile is known by its number, because its name changes.
type transcribedFile struct {
	File
	s      *transcript
	number int
}

func (f transcribedFile) Write(p []byte) (int, error) {
	if len(p) < blockBytes || len(f.s.chunkBytes) <= 2 { // the full blocks of a long snapshot are left out
		if err := f.s.call("write #%d", f.number); err != nil {
			return 0, err
		}
	}
	return f.File.Write(p)
}

func (f transcribedFile) Sync() error {
	if err := f.s.call("sync #%d", f.number); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f transcribedFile) Close() error {
	f.s.call("close #%d", f.number)
	return f.File.Close()
}
