package journal

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/testseed"
)

const sectorBytes = 512

// withZeros returns a copy of a file with zeros ahead of its records.
func withZeros(records []byte) []byte {
	return slices.Concat(records, make([]byte, blockBytes-len(records)%blockBytes))
}

// lastWrite is a journal with two entries, each in a write of its own.
type lastWrite struct {
	file       []byte
	start, end int
	entries    []string
}

// newLastWrite returns a journal whose last write starts at that offset, and has an entry of that size.
func newLastWrite(r *rand.Rand, start, size int) lastWrite {
	text := func(size int) string {
		b := make([]byte, size)
		for i := range b {
			b[i] = byte(1 + r.IntN(255))
		}
		return string(b)
	}
	record := func(number uint64, entry string) []byte { return rawRecord(number, 1, rawEntry(1, entry)...) }
	first := text(start - 100)
	first += text(start - len(frameRecords(record(1, first))))
	second := text(size)
	records := frameRecords(record(1, first), record(2, second))
	return lastWrite{withZeros(records), len(frameRecords(record(1, first))), len(records), []string{first, second}}
}

func (w lastWrite) sectors(unit int) int { return (w.end-1)/unit - w.start/unit + 1 }

// check opens the journal as it is if the sectors that isLost selects still have their old content.
func (w lastWrite) check(t *testing.T, unit int, isLost func(sector int) bool) {
	t.Helper()
	file := slices.Clone(w.file)
	for i := range w.sectors(unit) {
		if from := (w.start/unit + i) * unit; isLost(i) {
			clear(file[max(from, w.start):min(from+unit, w.end)])
		}
	}
	want := w.entries[:1]
	if bytes.Equal(file, w.file) {
		want = w.entries
	}
	isTorn := len(want) == 1 && len(bytes.TrimRight(file, "\x00")) > w.start
	l, logged, err := openJournalBytes(file)
	if err != nil {
		t.Fatalf("a write from %d to %d: %v", w.start, w.end, err)
	}
	if got, err := replayTexts(l); err != nil || !slices.Equal(got, want) || strings.Contains(logged, "level=WARN") != isTorn {
		t.Fatalf("a write from %d to %d: %d entries, want %d; error %v; torn %t, logged %q", w.start, w.end, len(got), len(want), err, isTorn, logged)
	}
}

func (w lastWrite) checkEveryCombination(t *testing.T, unit int) {
	t.Helper()
	for lost := range 1 << w.sectors(unit) {
		w.check(t, unit, func(sector int) bool { return lost>>sector&1 != 0 })
	}
}

// A power failure can keep any sectors of the last write. Its headers may cross a sector or a block.
func TestEveryCombinationOfWrittenSectors(t *testing.T) {
	r := testseed.Rand(t)
	for room := range chunkHeaderBytes + fixedHeaderBytes + 4 {
		newLastWrite(r, 2*sectorBytes-room, r.IntN(3*sectorBytes)).checkEveryCombination(t, sectorBytes)
		newLastWrite(r, blockBytes-room, r.IntN(2*sectorBytes)).checkEveryCombination(t, sectorBytes)
	}
	newLastWrite(r, blockBytes-1-r.IntN(4*sectorBytes), 8*sectorBytes).checkEveryCombination(t, sectorBytes)
}

// A write of several blocks has too many sectors for every combination.
func TestWrittenSectorsOfALargeWrite(t *testing.T) {
	r := testseed.Rand(t)
	w := newLastWrite(r, 1000+r.IntN(blockBytes/2), 2*blockBytes)
	w.checkEveryCombination(t, blockBytes/4)
	for only := range w.sectors(sectorBytes) {
		w.check(t, sectorBytes, func(sector int) bool { return sector == only })
		w.check(t, sectorBytes, func(sector int) bool { return sector != only })
		w.check(t, sectorBytes, func(int) bool { return r.IntN(2) == 0 })
	}
}

func TestZeroedSectorOfAnEarlierWriteIsRefused(t *testing.T) {
	r := testseed.Rand(t)
	w := newLastWrite(r, blockBytes+8*sectorBytes, 100)
	for from := 0; from < w.start; from += sectorBytes {
		file := slices.Clone(w.file)
		clear(file[from : from+sectorBytes])
		if _, _, err := openJournalBytes(file); !errors.Is(err, errMissingRecord) {
			t.Fatalf("zeros at %d: error %v", from, err)
		}
	}
}

// After a graceful shutdown no zeros were written ahead, so any at the end stand for lost records.
func TestZerosAtTheEndOfAClosedJournalAreLogged(t *testing.T) {
	data, last, _ := buildJournal(t, true, 0, 0)
	clear(data[last:])
	if _, logged, err := openJournalBytes(data); err != nil || !strings.Contains(logged, "level=WARN") {
		t.Errorf("error %v, logged %q", err, logged)
	}
}
