package store

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"

	"holdfast/internal/quorum"
)

// wantLostSectorRefused clears a sector inside the last large entry of a segment. That looks
// like a torn write, but the entry was acknowledged if another write has begun since.
func (f *fixture) wantLostSectorRefused(path string) {
	f.Helper()
	f.close()
	data, err := os.ReadFile(path)
	f.must(err)
	sector := (bytes.LastIndex(data, bytes.Repeat([]byte("x"), 2*sectorBytes))/sectorBytes + 1) * sectorBytes
	clear(data[sector : sector+sectorBytes])
	f.must(os.WriteFile(path, data, 0o600))
	checking := checkLog(f.dir, "n1")
	_, opening := f.open()
	for name, err := range map[string]error{"Check": checking, "Open": opening} {
		if err == nil || !strings.Contains(err.Error(), quorum.RejoinAdvice) {
			f.Errorf("%s: error %v; want the advice to rejoin", name, err)
		}
	}
	if after, _ := os.ReadFile(path); !bytes.Equal(after, data) {
		f.Error("the damaged segment was changed")
	}
}

func TestLostSectorBeforeTheLastWriteIsRefused(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	f.appendEntry(2000)
	f.appendEntry(10)
	path, _, _ := f.closeAndReadLastSegment()
	f.wantLostSectorRefused(path)
}

func TestLostSectorAtTheEndOfAnEarlierSegmentIsRefused(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(int(wal.SegmentSizeBytes))
	f.appendEntry(2000) // the library starts a new segment one write after the last is full
	f.appendEntry(10)
	segments, err := f.store.segmentPaths()
	if f.must(err); len(segments) != 2 {
		t.Fatalf("%d segments", len(segments))
	}
	f.wantLostSectorRefused(segments[0])
}

func TestVoteSurvivesACrashWhileASnapshotIsSaved(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	want := f.model.State
	_, _, synced := f.closeAndReadLastSegment()
	f.reopen()
	f.save(quorum.Persist{Snapshot: snapshotAt(5), Entries: singleEntry(6, 1, 10), State: hardState(1, 5)})
	path, data, used := f.closeAndReadLastSegment()
	for end := 0; end < used; {
		if end += frameBytes(data[end:]); end < synced {
			continue
		}
		f.must(os.WriteFile(path, data[:end], 0o600))
		stored, err := f.open()
		f.close()
		if err != nil || stored.State.GetTerm() != want.GetTerm() || stored.State.GetVote() != want.GetVote() {
			t.Errorf("crash at byte %d: state %v, error %v; want the term and vote of %v", end, stored.State, err, want)
		}
	}
}

// A torn write keeps its trailer, whose number must follow that of the last write with entries, whatever
// came between them.
func TestTornWriteAfterWritesWithoutEntriesIsRepaired(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	f.save(quorum.Persist{State: hardState(1, 1)})
	f.must(f.store.Save(&quorum.Persist{Entries: singleEntry(2, 1, 2000), State: hardState(1, 1)}))
	path, data, used := f.closeAndReadLastSegment()
	clear(data[(used/sectorBytes-2)*sectorBytes:][:sectorBytes])
	f.must(os.WriteFile(path, data, 0o600))
	f.reopen()
}
