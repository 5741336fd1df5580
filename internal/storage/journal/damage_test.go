package journal

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

// buildJournal returns a journal file with a snapshot and one record per size, the offset of the
// last of those records, and the Owner.
func buildJournal(t *testing.T, graceful bool, sizes ...int) (data []byte, last int, o *fakeOwner) {
	m := newMemoryFS()
	o = newFakeOwner(mustOpen(t, m))
	w := &writer{Log: o.log, owner: o}
	for w.step() {
	}
	w.currentFile.snapshotBytes = 1 << 30 // no compaction
	for i, size := range sizes {
		last = len(m.files[journalName].data)
		o.log.Append(o.now, o.position, []byte("x"), make([]byte, size))
		o.set(i%numStateKeys, i+1)
		w.step()
	}
	if graceful {
		w.close()
	}
	return m.files[journalName].data, last, o
}

func openJournalBytes(data []byte) (l *Log, logged string, err error) {
	var log strings.Builder
	m := newMemoryFS()
	m.files[journalName] = &memoryFile{fs: m, data: data}
	cfg := testConfig(m)
	cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	l, err = Open(cfg)
	return l, log.String(), err
}

// Open rejects damage unless it is in the last record, where it looks like a torn write and is
// logged. After a graceful shutdown that record is empty, so no damage loses data silently.
func TestEveryFlippedBit(t *testing.T) {
	for _, graceful := range []bool{true, false} {
		data, last, o := buildJournal(t, graceful, 0, 1, 2, 3, 4)
		for bit := range 8 * len(data) {
			damaged := slices.Clone(data)
			damaged[bit/8] ^= 1 << (bit % 8)
			l, logged, err := openJournalBytes(damaged)
			if err != nil {
				continue
			}
			want := o.position
			if !graceful {
				want.Seq--
			}
			if _, at := replayState(t, l); bit/8 < last || at != want || !strings.Contains(logged, "level=WARN") {
				t.Fatalf("graceful %v, byte %d of %d: opened at %v, want %v; logged %q", graceful, bit/8, len(data), at, want, logged)
			}
		}
	}
}

func TestEveryTornTailIsLogged(t *testing.T) {
	data, last, _ := buildJournal(t, false, 0, 0)
	for end := last + 1; end < len(data); end++ {
		if _, logged, err := openJournalBytes(data[:end]); err != nil || !strings.Contains(logged, fmt.Sprintf("offset=%d bytes=%d\n", last, end-last)) {
			t.Fatalf("cut at %d: %v, logged %q", end, err, logged)
		}
	}
}

// Damage is detected even if the only later record starts near the end of a block, with its header
// split across two blocks.
func TestDamageNearABlockBoundary(t *testing.T) {
	_, base, _ := buildJournal(t, false, 0, 0)
	for size := 32<<10 - base - 70; size < 32<<10-base+10; size++ {
		data, last, _ := buildJournal(t, false, size, 0)
		if _, logged, err := openJournalBytes(data); err != nil || logged != "" {
			t.Fatalf("last record at %d, intact: %v, logged %q", last, err, logged)
		}
		if _, logged, err := openJournalBytes(data[:len(data)-1]); err != nil || logged == "" {
			t.Fatalf("last record at %d, torn: %v, logged %q", last, err, logged)
		}
		if _, _, err := openJournalBytes(withBitFlipped(data, base)); !errors.Is(err, errMissingRecord) {
			t.Fatalf("last record at %d, damage before it: %v", last, err)
		}
	}
}
