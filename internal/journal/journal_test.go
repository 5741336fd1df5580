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
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// ledger is an owner whose state is small: a number for each of a few keys.
type ledger struct {
	log    *Log
	now    replica.Time
	at     replica.Position
	state  map[int]int
	past   map[replica.Position]map[int]int // what it was at each position
	cursor int

	mu      sync.Mutex // guards what follows
	kept    replica.Position
	trouble []error
}

// told is what the journal has said last.
func (o *ledger) told() (replica.Position, []error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.kept, slices.Clone(o.trouble)
}

const ledgerKeys = 20

func newLedger(l *Log) *ledger {
	return &ledger{log: l, now: 1, at: replica.Position{Epoch: 1}, state: map[int]int{}, past: map[replica.Position]map[int]int{}}
}

// set changes the state by one event.
func (o *ledger) set(key, value int) {
	o.now++
	o.at.Seq++
	o.state[key] = value
	o.past[o.at] = maps.Clone(o.state)
	o.log.Append(o.now, o.at, []byte("set "), fmt.Appendf(nil, "%d %d", key, value))
}

// replace makes another state of it, as a snapshot from elsewhere does.
func (o *ledger) replace(r *rand.Rand) {
	o.at = replica.Position{Epoch: o.at.Epoch + 1}
	o.state = map[int]int{r.IntN(ledgerKeys): r.IntN(1000)}
	o.past[o.at] = maps.Clone(o.state)
	o.log.Leave()
}

// Capture gives three keys at a time.
func (o *ledger) Capture(first bool) bool {
	text := ""
	if first {
		o.cursor, text = 0, "clear;"
	}
	for range 3 {
		text += fmt.Sprintf("set %d %d;", o.cursor, o.state[o.cursor])
		o.cursor++
	}
	o.past[o.at] = maps.Clone(o.state)
	o.log.Piece(o.now, o.at, nil, []byte(text), first, o.cursor >= ledgerKeys)
	return true
}

func (o *ledger) Kept(at replica.Position) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = at
}

func (o *ledger) Failing(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.trouble = append(o.trouble, err)
}

// replayed is the state that a journal leads to, and its position.
func replayed(t *testing.T, l *Log) (map[int]int, replica.Position) {
	t.Helper()
	state, last := map[int]int{}, replica.Position{}
	err := l.Replay(func(_ replica.Time, at replica.Position, entry []byte) error {
		for _, line := range strings.Split(string(entry), ";") {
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

func quiet(d disk) Config {
	return Config{Dir: "data", Log: slog.New(slog.NewTextHandler(io.Discard, nil)), disk: d, clock: func() stamp { return stamp{} }, grown: 400}
}

func reopen(t *testing.T, d disk) *Log {
	t.Helper()
	l, err := Open(quiet(d))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Whatever happens to the process and to its disk, the next one finds the state
// as it was at a position not before the last that was called kept.
func TestNothingKeptIsLost(t *testing.T) {
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := newMemory()
		l := reopen(t, m)
		o := newLedger(l)
		w := &writer{Log: l, owner: o}
		for range 5 {
			live(r, m, o, w)
			m = m.crash(r)
			next := reopen(t, m)
			state, at := replayed(t, next)
			if at.Less(o.kept) {
				t.Fatalf("seed %d: at %v after a restart, and %v was kept", seed, at, o.kept)
			}
			if want := o.past[at]; !equal(state, want) {
				t.Fatalf("seed %d: at %v the state was %v, and is %v after a restart", seed, at, want, state)
			}
			o.log, o.state, o.at = next, state, replica.Position{Epoch: o.at.Epoch + 1}
			if o.kept = (replica.Position{}); !at.IsZero() {
				o.kept = at // it is there until the next file takes its place
			}
			w = &writer{Log: next, owner: o}
		}
	}
}

// live does things at random to a journal and its disk.
func live(r *rand.Rand, m *memory, o *ledger, w *writer) {
	for range r.IntN(60) {
		switch r.IntN(12) {
		case 0:
			m.room = r.IntN(300)
		case 1:
			m.room = -1
		case 2:
			broken := r.IntN(3)
			m.sync = func() error {
				if broken--; broken == 0 {
					return syscall.EIO
				}
				return nil
			}
		case 3:
			broken := r.IntN(3)
			m.moved = func() error {
				if broken--; broken == 0 {
					return syscall.EIO
				}
				return nil
			}
		case 4:
			if r.IntN(4) == 0 {
				o.replace(r)
			}
		case 5, 6, 7:
			o.set(r.IntN(ledgerKeys), r.IntN(1000))
		default:
			w.retry = time.Time{} // the pause after an error is over
			w.turn()
		}
	}
}

func equal(a, b map[int]int) bool {
	for k := range ledgerKeys {
		if a[k] != b[k] {
			return false
		}
	}
	return true
}

// What was on disk and is not any more is told, and not taken for the end.
func TestDamageIsTold(t *testing.T) {
	m := newMemory()
	l := reopen(t, m)
	o := newLedger(l)
	w := &writer{Log: l, owner: o}
	for w.turn() {
	}
	w.placed.first = 1 << 30 // no new file
	start := len(m.files[placedName].data)
	for i := range 40 { // over several blocks of 32 KiB
		o.log.Append(o.now, o.at, []byte("x"), make([]byte, 4000))
		o.set(1, i)
		w.turn()
	}
	whole := slices.Clone(m.files[placedName].data)
	for _, c := range []struct {
		name string
		data []byte
		want error
	}{
		{"untouched", whole, nil},
		{"cut short, as by a crash", whole[:len(whole)-10], nil},
		{"rubbish at the end", append(slices.Clone(whole), "rubbish and more of it"...), nil},
		{"a byte in the middle", changed(whole, start+40_000), errMissing},
		{"a byte in the snapshot", changed(whole, start/2), errMissing},
		{"cut within the snapshot", whole[:start/2], errPartial},
		{"empty", nil, errPartial},
		{"another file", []byte(strings.Repeat("this is a letter to my aunt\\n", 2000)), errPartial},
	} {
		disk := newMemory()
		disk.files[placedName] = &memoryFile{on: disk, data: c.data}
		if _, err := Open(quiet(disk)); !errors.Is(err, c.want) || c.want != nil && !strings.Contains(err.Error(), "data/journal is damaged") {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

func changed(b []byte, at int) []byte {
	b = slices.Clone(b)
	b[at] ^= 1
	return b
}

// The file is made anew when it has outgrown its snapshot.
func TestFileStaysSmall(t *testing.T) {
	m := newMemory()
	l := reopen(t, m)
	o := newLedger(l)
	w := &writer{Log: l, owner: o}
	for w.turn() {
	}
	most := 0
	for i := range 5000 {
		o.set(i%ledgerKeys, i)
		w.turn()
		most = max(most, len(m.files[placedName].data))
	}
	if most > 8<<10 {
		t.Errorf("the file grew to %d bytes", most)
	}
	if state, at := replayed(t, reopen(t, m)); at != o.kept || !equal(state, o.past[at]) {
		t.Errorf("it has %v at %v, want %v at %v", state, at, o.past[at], o.kept)
	}
}

// Leases count on while nobody is there, and no clock that jumps ends one early.
func TestAway(t *testing.T) {
	wall := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	then := stamp{boot: [16]byte{1}, since: time.Hour, wall: wall, sure: true}
	for _, c := range []struct {
		name string
		now  stamp
		want time.Duration
	}{
		{"a restart of the process", stamp{[16]byte{1}, time.Hour + 5*time.Second, wall.Add(5 * time.Second), true}, 5 * time.Second},
		{"the wall clock jumped a year ahead meanwhile", stamp{[16]byte{1}, time.Hour + 5*time.Second, wall.AddDate(1, 0, 0), true}, 5 * time.Second},
		{"it was set back by a year", stamp{[16]byte{1}, time.Hour + 5*time.Second, wall.AddDate(-1, 0, 0), true}, 5 * time.Second},
		{"a reboot", stamp{[16]byte{2}, 20 * time.Second, wall.Add(time.Minute), true}, 59 * time.Second},
		{"a reboot, and the clock is unsynchronised and far ahead", stamp{[16]byte{2}, 20 * time.Second, wall.AddDate(1, 0, 0), false}, 0},
		{"a reboot, and the clock is far behind", stamp{[16]byte{2}, 20 * time.Second, wall.AddDate(-1, 0, 0), true}, 0},
		{"another machine with a long uptime", stamp{[16]byte{2}, 1000 * time.Hour, wall.Add(5 * time.Second), true}, 4 * time.Second},
		{"the same without a synchronised clock", stamp{[16]byte{2}, 1000 * time.Hour, wall.Add(5 * time.Second), false}, 0},
		{"another machine whose clock is slightly ahead", stamp{[16]byte{2}, time.Hour, wall.Add(900 * time.Millisecond), true}, 0},
		{"years later nothing stands, and the clock stays sane", stamp{[16]byte{2}, time.Minute, wall.AddDate(90, 0, 0), true}, longestAway},
		{"the system does not say any more whether it was restarted", stamp{since: 1000 * time.Hour, wall: wall.Add(time.Minute)}, 0},
		{"nor does it, but its time of day is synchronised", stamp{since: 1000 * time.Hour, wall: wall.Add(time.Minute), sure: true}, 59 * time.Second},
		{"nothing is known", stamp{wall: wall.Add(time.Minute)}, 0},
	} {
		if got := away(then, c.now); got != c.want {
			t.Errorf("%s: away for %v, want %v", c.name, got, c.want)
		}
	}
	if got := away(stamp{wall: wall}, stamp{wall: wall.Add(time.Hour)}); got != 0 {
		t.Errorf("a system without clocks to trust: away for %v, want 0", got)
	}
}

// The stamp of a record is read back.
func TestNowGoesOn(t *testing.T) {
	m, since := newMemory(), time.Hour
	cfg := quiet(m)
	cfg.clock = func() stamp { return stamp{boot: [16]byte{7}, since: since, wall: time.Unix(1e9, 5)} }
	l, err := Open(cfg)
	if err != nil || l.Now() != 0 {
		t.Fatalf("an empty directory: now %v, %v", l.Now(), err)
	}
	o := newLedger(l)
	w := &writer{Log: l, owner: o}
	for w.turn() {
	}
	o.now = replica.Time(time.Minute)
	o.set(1, 1)
	w.turn()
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
	m := newMemory()
	l, err := Open(quiet(m))
	if err != nil {
		f.Fatal(err)
	}
	o := newLedger(l)
	w := &writer{Log: l, owner: o}
	for i := range 30 {
		o.set(i%ledgerKeys, i)
		w.turn()
	}
	f.Add(m.files[placedName].data)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		disk := newMemory()
		disk.files[placedName] = &memoryFile{on: disk, data: data}
		l, err := Open(quiet(disk))
		if err != nil {
			return
		}
		if err := l.Replay(func(replica.Time, replica.Position, []byte) error { return nil }); err != nil {
			t.Errorf("it was found good, and then: %v", err)
		}
	})
}
