package journal

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeOwner is an Owner whose state is one integer for each of a few keys.
type fakeOwner struct {
	log            *Log
	now            replica.Time
	position       replica.Position
	state          map[int]int
	stateAt        map[replica.Position]map[int]int // the state at each position
	snapshotCursor int
	padding        int64 // bytes that each key adds to a snapshot

	mu       sync.Mutex // guards the fields below
	durable  replica.Position
	failures []error
}

// reports returns the last durable position and the arguments of all calls of OnJournalError.
func (o *fakeOwner) reports() (replica.Position, []error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.durable, slices.Clone(o.failures)
}

const numStateKeys = 20

func newFakeOwner(l *Log) *fakeOwner {
	return &fakeOwner{log: l, now: 1, position: replica.Position{Epoch: 1}, state: map[int]int{}, stateAt: map[replica.Position]map[int]int{}}
}

// set changes one key and appends the change to the journal.
func (o *fakeOwner) set(key, value int) {
	o.now++
	o.position.Seq++
	o.state[key] = value
	o.stateAt[o.position] = maps.Clone(o.state)
	o.log.Append(o.now, o.position, []byte("set "), fmt.Appendf(nil, "%d %d", key, value))
}

// replaceState switches to an unrelated state, as loading another node's snapshot does.
func (o *fakeOwner) replaceState(r *rand.Rand) {
	o.position = replica.Position{Epoch: o.position.Epoch + 1}
	o.state = map[int]int{r.IntN(numStateKeys): r.IntN(1000)}
	o.stateAt[o.position] = maps.Clone(o.state)
	o.log.Invalidate()
}

// CaptureChunk supplies three keys per chunk.
func (o *fakeOwner) CaptureChunk(first bool) bool {
	text := ""
	if first {
		o.snapshotCursor, text = 0, "clear;"
	}
	for range 3 {
		text += fmt.Sprintf("set %d %d;", o.snapshotCursor, o.state[o.snapshotCursor])
		if o.padding > 0 {
			text += strings.Repeat("x", int(o.padding)-1) + ";"
		}
		o.snapshotCursor++
	}
	o.stateAt[o.position] = maps.Clone(o.state)
	o.log.AppendChunk(o.now, o.position, nil, []byte(text), first, o.snapshotCursor >= numStateKeys)
	return true
}

func (o *fakeOwner) StateBytes() int64 { return 400 + o.padding*(numStateKeys+1) }

func (o *fakeOwner) OnDurable(at replica.Position) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.durable = at
}

func (o *fakeOwner) OnJournalError(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failures = append(o.failures, err)
}

// replayState replays a journal and returns the resulting state and position.
func replayState(t *testing.T, l *Log) (map[int]int, replica.Position) {
	t.Helper()
	state, last := map[int]int{}, replica.Position{}
	err := l.Replay(func(_ replica.Time, at replica.Position, entry []byte) error {
		for line := range strings.SplitSeq(string(entry), ";") {
			var key, value int
			if line == "clear" {
				state = map[int]int{}
			} else if _, err := fmt.Sscanf(line, "set %d %d", &key, &value); err == nil {
				state[key] = value
			}
		}
		last = at
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return state, last
}

func testConfig(d FileSystem) Config {
	return Config{Dir: "data", Log: slog.New(slog.NewTextHandler(io.Discard, nil)), Disk: d, Clock: Clock{func() clockStamp { return clockStamp{} }}, minGrowthBytes: 400}
}

func mustOpen(t *testing.T, d FileSystem) *Log {
	t.Helper()
	l, err := Open(testConfig(d))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// After any mix of disk errors and crashes, a restart recovers the exact state of some position at
// or after the last one reported durable.
func TestDurableEntriesSurviveCrashes(t *testing.T) {
	harness.Slow(t)
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := newMemoryFS()
		l := mustOpen(t, m)
		o := newFakeOwner(l)
		w := &writer{Log: l, owner: o}
		for range 5 {
			runRandomSteps(r, m, o, w)
			m = m.crash(r)
			next := mustOpen(t, m)
			state, at := replayState(t, next)
			if at.Less(o.durable) {
				t.Fatalf("seed %d: at %v after a restart, and %v was kept", seed, at, o.durable)
			}
			if want := o.stateAt[at]; !equalStates(state, want) {
				t.Fatalf("seed %d: at %v the state was %v, and is %v after a restart", seed, at, want, state)
			}
			o.log, o.state, o.position = next, state, replica.Position{Epoch: o.position.Epoch + 1}
			if o.durable = (replica.Position{}); !at.IsZero() {
				o.durable = at // the recovered file stays durable until a new one replaces it
			}
			w = &writer{Log: next, owner: o}
		}
	}
}

// runRandomSteps performs random appends, writer steps and disk faults.
func runRandomSteps(r *rand.Rand, m *memoryFS, o *fakeOwner, w *writer) {
	for range r.IntN(60) {
		switch r.IntN(12) {
		case 0:
			m.freeBytes = r.IntN(300)
		case 1:
			m.freeBytes = -1
		case 2:
			broken := r.IntN(3)
			m.beforeSync = func() error {
				if broken--; broken == 0 {
					return syscall.EIO
				}
				return nil
			}
		case 3:
			broken := r.IntN(3)
			m.afterRename = func() error {
				if broken--; broken == 0 {
					return syscall.EIO
				}
				return nil
			}
		case 4:
			if r.IntN(4) == 0 {
				o.replaceState(r)
			}
		case 5, 6, 7:
			o.set(r.IntN(numStateKeys), r.IntN(1000))
		default:
			w.retryAt = time.Time{} // skip the retry delay
			w.step()
		}
	}
}

func equalStates(a, b map[int]int) bool {
	for k := range numStateKeys {
		if a[k] != b[k] {
			return false
		}
	}
	return true
}

// Open reports damage to fsynced data as an error, instead of treating it as the end of the file.
func TestDamageIsReported(t *testing.T) {
	m := newMemoryFS()
	l := mustOpen(t, m)
	o := newFakeOwner(l)
	w := &writer{Log: l, owner: o}
	for w.step() {
	}
	w.currentFile.snapshotBytes = 1 << 30 // no compaction
	start := len(m.files[journalName].data)
	for i := range 40 { // spans several 32 KiB blocks
		o.log.Append(o.now, o.position, []byte("x"), make([]byte, 4000))
		o.set(1, i)
		w.step()
	}
	whole := slices.Clone(m.files[journalName].data)
	for _, c := range []struct {
		name string
		data []byte
		want error
	}{
		{"untouched", whole, nil},
		{"cut short, as by a crash", whole[:len(whole)-10], nil},
		{"rubbish at the end", append(slices.Clone(whole), "rubbish and more of it"...), nil},
		{"a byte in the middle", withBitFlipped(whole, start+40_000), errMissingRecord},
		{"a byte in the snapshot", withBitFlipped(whole, start/2), errMissingRecord},
		{"cut within the snapshot", whole[:start/2], errIncompleteSnapshot},
		{"empty", nil, errIncompleteSnapshot},
		{"another file", []byte(strings.Repeat("this is a letter to my aunt\\n", 2000)), errIncompleteSnapshot},
	} {
		disk := newMemoryFS()
		disk.files[journalName] = &memoryFile{fs: disk, data: c.data}
		if _, err := Open(testConfig(disk)); !errors.Is(err, c.want) || c.want != nil && !strings.Contains(err.Error(), "data/journal is damaged") {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

func withBitFlipped(b []byte, at int) []byte {
	b = slices.Clone(b)
	b[at] ^= 1
	return b
}

// Compaction keeps the file small under continuous appends.
func TestFileStaysSmall(t *testing.T) {
	m := newMemoryFS()
	l := mustOpen(t, m)
	o := newFakeOwner(l)
	w := &writer{Log: l, owner: o}
	for w.step() {
	}
	most := 0
	for i := range 5000 {
		o.set(i%numStateKeys, i)
		w.step()
		most = max(most, len(m.files[journalName].data))
	}
	if most > 8<<10 {
		t.Errorf("the file grew to %d bytes", most)
	}
	if state, at := replayState(t, mustOpen(t, m)); at != o.durable || !equalStates(state, o.stateAt[at]) {
		t.Errorf("it has %v at %v, want %v at %v", state, at, o.stateAt[at], o.durable)
	}
}

// Downtime counts against leases, but a wall clock jump never ends one early.
func TestDowntime(t *testing.T) {
	wall := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	then := clockStamp{bootID: [16]byte{1}, uptime: time.Hour, wall: wall, wallSynced: true}
	for _, c := range []struct {
		name string
		now  clockStamp
		want time.Duration
	}{
		{"a restart of the process", clockStamp{[16]byte{1}, time.Hour + 5*time.Second, wall.Add(5 * time.Second), true}, 5 * time.Second},
		{"the wall clock jumped a year ahead meanwhile", clockStamp{[16]byte{1}, time.Hour + 5*time.Second, wall.AddDate(1, 0, 0), true}, 5 * time.Second},
		{"it was set back by a year", clockStamp{[16]byte{1}, time.Hour + 5*time.Second, wall.AddDate(-1, 0, 0), true}, 5 * time.Second},
		{"a reboot", clockStamp{[16]byte{2}, 20 * time.Second, wall.Add(time.Minute), true}, 59 * time.Second},
		{"a reboot, and the clock is unsynchronised and far ahead", clockStamp{[16]byte{2}, 20 * time.Second, wall.AddDate(1, 0, 0), false}, 0},
		{"a reboot, and the clock is far behind", clockStamp{[16]byte{2}, 20 * time.Second, wall.AddDate(-1, 0, 0), true}, 0},
		{"another machine with a long uptime", clockStamp{[16]byte{2}, 1000 * time.Hour, wall.Add(5 * time.Second), true}, 4 * time.Second},
		{"the same without a synchronised clock", clockStamp{[16]byte{2}, 1000 * time.Hour, wall.Add(5 * time.Second), false}, 0},
		{"another machine whose clock is slightly ahead", clockStamp{[16]byte{2}, time.Hour, wall.Add(900 * time.Millisecond), true}, 0},
		{"years later nothing stands, and the clock stays sane", clockStamp{[16]byte{2}, time.Minute, wall.AddDate(90, 0, 0), true}, maxDowntime},
		{"the system does not say any more whether it was restarted", clockStamp{uptime: 1000 * time.Hour, wall: wall.Add(time.Minute)}, 0},
		{"nor does it, but its time of day is synchronised", clockStamp{uptime: 1000 * time.Hour, wall: wall.Add(time.Minute), wallSynced: true}, 59 * time.Second},
		{"nothing is known", clockStamp{wall: wall.Add(time.Minute)}, 0},
	} {
		stamp := Clock{func() clockStamp { return then }}.AppendStamp([]byte("x"), 7)[1:]
		if got := (Clock{func() clockStamp { return c.now }}).Resume(stamp); got != replica.Time(7).Add(c.want) || len(stamp) != StampBytes {
			t.Errorf("%s: a stamp of %d bytes resumes at %v, want %v later", c.name, len(stamp), got, c.want)
		}
		if got := downtime(then, c.now); got != c.want {
			t.Errorf("%s: away for %v, want %v", c.name, got, c.want)
		}
	}
	if got := downtime(clockStamp{wall: wall}, clockStamp{wall: wall.Add(time.Hour)}); got != 0 {
		t.Errorf("a system without clocks to trust: away for %v, want 0", got)
	}
}

// A stamp of an unsynchronised clock proves no downtime across a reboot.
func TestStampOfAnUnsynchronisedClock(t *testing.T) {
	now := clockStamp{bootID: [16]byte{1}, wall: time.Now()}
	clock := Clock{func() clockStamp { return now }}
	stamp := clock.AppendStamp(nil, 7)
	now = clockStamp{[16]byte{2}, time.Minute, now.wall.Add(time.Hour), true}
	if got := clock.Resume(stamp); got != 7 || len(stamp) != StampBytes {
		t.Errorf("a stamp of %d bytes resumes at %v, want 7", len(stamp), got)
	}
}

// After a restart, Now is the time of the last entry plus the downtime.
func TestClockResumesAfterRestart(t *testing.T) {
	m, since := newMemoryFS(), time.Hour
	cfg := testConfig(m)
	cfg.Clock = Clock{func() clockStamp { return clockStamp{bootID: [16]byte{7}, uptime: since, wall: time.Unix(1e9, 5)} }}
	l, err := Open(cfg)
	if err != nil || l.Now() != 0 {
		t.Fatalf("an empty directory: now %v, %v", l.Now(), err)
	}
	o := newFakeOwner(l)
	w := &writer{Log: l, owner: o}
	for w.step() {
	}
	o.now = replica.Time(time.Minute)
	o.set(1, 1)
	w.step()
	since += 7 * time.Second
	next, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := next.Now(), o.now.Add(7*time.Second); got != want {
		t.Errorf("the clock goes on at %d, want %d", got, want)
	}
}

func FuzzRead(f *testing.F) {
	m := newMemoryFS()
	l, err := Open(testConfig(m))
	if err != nil {
		f.Fatal(err)
	}
	o := newFakeOwner(l)
	w := &writer{Log: l, owner: o}
	for i := range 30 {
		o.set(i%numStateKeys, i)
		w.step()
	}
	f.Add(m.files[journalName].data)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		disk := newMemoryFS()
		disk.files[journalName] = &memoryFile{fs: disk, data: data}
		l, err := Open(testConfig(disk))
		if err != nil {
			return
		}
		if err := l.Replay(func(replica.Time, replica.Position, []byte) error { return nil }); err != nil {
			t.Errorf("it was found good, and then: %v", err)
		}
	})
}
