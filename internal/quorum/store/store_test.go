package store

import (
	"bytes"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"holdfast/internal/quorum"
)

// libraryLeaks excuses the goroutines that the library has left behind when a test made its I/O fail.
var libraryLeaks []goleak.Option

func TestMain(m *testing.M) {
	wal.SegmentSizeBytes = 8 << 10
	code := m.Run()
	if err := goleak.Find(libraryLeaks...); code == 0 && err != nil {
		log.Fatal(err)
	}
}

// fixture pairs a Store with a quorum.Stored as the model of what it should contain.
type fixture struct {
	*testing.T
	dir       string
	store     *Store
	model     quorum.Stored
	logOutput bytes.Buffer
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, dir: t.TempDir()}
	f.reopen()
	f.save(quorum.Persist{Identity: quorum.Identity{Cluster: 0x1122334455667788, Member: 9}})
	t.Cleanup(f.close)
	return f
}

func (f *fixture) must(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) close() {
	if f.store != nil {
		f.must(f.store.Close())
		f.store = nil
	}
}

func (f *fixture) open() (stored quorum.Stored, err error) {
	f.close()
	f.store, stored, err = Open(f.dir, "n1", slog.New(slog.NewTextHandler(&f.logOutput, nil)))
	return stored, err
}

func (f *fixture) reopen() {
	f.Helper()
	stored, err := f.open()
	if f.must(err); describeStored(stored) != describeStored(f.model) {
		f.Fatalf("got  %s\nwant %s", describeStored(stored), describeStored(f.model))
	}
}

func describeStored(s quorum.Stored) string {
	text := fmt.Sprint(s.Identity, s.Snapshot.GetIndex(), s.Snapshot.GetConfState().GetVoters(), s.State.GetTerm(), s.State.GetVote(), s.State.GetCommit())
	for _, e := range s.Entries {
		text += fmt.Sprintf(" %d/%d:%d", e.GetIndex(), e.GetTerm(), len(e.Data))
	}
	return text
}

func (f *fixture) save(p quorum.Persist) {
	f.must(f.store.Save(&p))
	f.model.Add(&p)
	if f.store.IsReplaced() {
		f.Fatalf("after %+v the log counts as replaced", p)
	}
}

func (f *fixture) lastIndex() uint64 {
	return f.model.Snapshot.GetIndex() + uint64(len(f.model.Entries))
}

func (f *fixture) appendEntry(size int) {
	f.save(quorum.Persist{Now: 5e15, Entries: singleEntry(f.lastIndex()+1, 1, size), State: hardState(1, f.lastIndex())})
}

func singleEntry(index, term uint64, size int) []*pb.Entry {
	return []*pb.Entry{{Index: &index, Term: &term, Data: bytes.Repeat([]byte("x"), size)}}
}

func hardState(term, commit uint64) *pb.HardState {
	return &pb.HardState{Term: &term, Vote: new(uint64(9)), Commit: &commit}
}

func snapshotAt(index uint64) *pb.SnapshotMetadata {
	return &pb.SnapshotMetadata{Index: &index, Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{index}}}
}

// closeAndReadLastSegment closes the store and returns its last file and the length in use.
func (f *fixture) closeAndReadLastSegment() (path string, data []byte, used int) {
	all, err := f.store.segmentPaths()
	f.must(err)
	f.close()
	path = all[len(all)-1]
	data, err = os.ReadFile(path)
	f.must(err)
	return path, data, len(bytes.TrimRight(data, "\x00"))
}

func TestStoreAgreesWithTheSimulatedDisk(t *testing.T) {
	f, r, term := newFixture(t), rand.New(rand.NewPCG(1, 2)), uint64(1)
	for range 600 {
		switch commit := f.model.State.GetCommit(); r.IntN(12) {
		case 0:
			f.reopen()
		case 1: // a new leader replaces the uncommitted tail
			term++
			f.save(quorum.Persist{Entries: singleEntry(commit+1, term, 0), State: hardState(term, commit)})
		case 2:
			at := f.lastIndex() + 5
			f.save(quorum.Persist{Snapshot: snapshotAt(at), Entries: singleEntry(at+1, term, 9)[:r.IntN(2)], State: hardState(term, at)})
		case 3:
			if commit > 0 {
				f.save(quorum.Persist{Checkpoint: snapshotAt(commit), State: hardState(term, f.lastIndex())})
			}
		default:
			f.save(quorum.Persist{Entries: singleEntry(f.lastIndex()+1, term, r.IntN(3000)), State: hardState(term, commit+r.Uint64N(2))})
		}
	}
	f.save(quorum.Persist{Checkpoint: snapshotAt(f.lastIndex()), State: hardState(term, f.lastIndex())})
	f.reopen()
	if files, _ := f.store.segmentPaths(); len(files) > 3 {
		t.Errorf("%d segments are left", len(files))
	}
}

func TestClockContinues(t *testing.T) {
	f := newFixture(t)
	if now := f.store.Now(); now != quorum.ClockStart {
		t.Errorf("an empty log starts at %v", now)
	}
	start := time.Now()
	f.appendEntry(1)
	f.reopen()
	if passed := f.store.Now().Sub(5e15); passed < 0 || passed > time.Since(start) {
		t.Errorf("the clock went on by %v in %v", passed, time.Since(start))
	}
}

func TestTornTailIsRepairedAndLogged(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	before := f.model
	f.appendEntry(3000)
	path, data, _ := f.closeAndReadLastSegment()
	for sector := 512; sector < 3000; sector += 512 {
		for _, lost := range []int{512, len(data) - sector} {
			torn := slices.Clone(data)
			clear(torn[sector : sector+lost])
			f.must(os.WriteFile(path, torn, 0o600))
			f.logOutput.Reset()
			f.model = before
			f.reopen()
			if !strings.Contains(f.logOutput.String(), "incomplete write") {
				t.Error("the repair was not logged")
			}
			f.appendEntry(7)
			f.reopen()
			f.close()
		}
	}
}

// checkDamagedByte sets one byte of a segment. That must either change nothing that is read, or be
// refused with the file left alone.
func (f *fixture) checkDamagedByte(path string, data []byte, at int, value byte) {
	f.Helper()
	damaged := slices.Clone(data)
	damaged[at] = value
	f.must(os.WriteFile(path, damaged, 0o600))
	stored, err := f.open()
	f.close()
	if after, _ := os.ReadFile(path); err != nil && !bytes.Equal(after, damaged) {
		f.Errorf("byte %d = %#x: a refused log was changed: %v", at, value, err)
	}
	if err == nil && describeStored(stored) != describeStored(f.model) || err != nil && !strings.Contains(err.Error(), quorum.RejoinAdvice) {
		f.Errorf("byte %d = %#x: read %s, error %v", at, value, describeStored(stored), err)
	}
}

func TestDamageAtEveryByte(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	f.appendEntry(10)
	_, _, synced := f.closeAndReadLastSegment()
	f.reopen()
	f.appendEntry(10)
	path, data, _ := f.closeAndReadLastSegment()
	for at := range synced {
		for _, value := range []byte{data[at] ^ 1, data[at] ^ 0x40, 0} {
			f.checkDamagedByte(path, data, at, value)
		}
	}
}

// The checksum of a record covers neither its length, nor its padding, nor its type.
func TestDamageOutsideTheChecksum(t *testing.T) {
	for name, lastWrite := range map[string]func(*fixture){
		"entry": func(f *fixture) { f.appendEntry(10) },
		"vote":  func(f *fixture) { f.save(quorum.Persist{State: hardState(2, 1)}) }, // a write without entries has no trailer
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.appendEntry(10)
			f.appendEntry(10)
			lastWrite(f)
			path, data, used := f.closeAndReadLastSegment()
			for at := 0; at < used; at += frameBytes(data[at:]) {
				for n := range byte(8) {
					f.checkDamagedByte(path, data, at, n*32)     // low byte of the length
					f.checkDamagedByte(path, data, at+1, 1<<n)   // length, into the preallocated space and beyond
					f.checkDamagedByte(path, data, at+7, 0x80|n) // padding count
					f.checkDamagedByte(path, data, at+9, n)      // record type
				}
			}
		})
	}
}

// A write can lose the sector that ends with a record's length, and keep the record.
func TestTornLengthIsRepaired(t *testing.T) {
	f := newFixture(t)
	for term := uint64(1); term < 1000; term++ { // records without a clock stamp are the same in every run
		f.save(quorum.Persist{State: hardState(term, 0)})
		path, data, _ := f.closeAndReadLastSegment()
		end := 0
		for end < len(data) && data[end] != 0 {
			end += frameBytes(data[end:])
		}
		if f.reopen(); end%512 != 504 {
			continue
		}
		f.must(f.store.Save(&quorum.Persist{Entries: singleEntry(1, term, 10), State: hardState(term, 0)}))
		_, data, _ = f.closeAndReadLastSegment()
		clear(data[end : end+8])
		f.must(os.WriteFile(path, data, 0o600))
		f.reopen()
		return
	}
	t.Fatal("no write began 8 bytes before the end of a sector")
}

// frameBytes returns the size of a record shorter than 256 bytes, with its length field and padding.
func frameBytes(frame []byte) int { return 8 + (int(frame[0])+7)&^7 }

func TestCommitIndexIsSavedAfterRepair(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(100)
	f.appendEntry(100)
	path, data, used := f.closeAndReadLastSegment()
	f.must(os.WriteFile(path, data[:used-6], 0o600)) // tears the state record that ends the write
	_, err := f.open()
	f.must(err)
	for _, commit := range []uint64{1, 2} {
		f.save(quorum.Persist{State: hardState(1, commit)})
		crashed := &fixture{T: t, dir: t.TempDir(), model: f.model} // a copy, because Close would flush
		f.must(os.CopyFS(crashed.dir, os.DirFS(f.dir)))
		crashed.reopen()
		crashed.close()
	}
}

func TestMissingSegmentIsRefused(t *testing.T) {
	for missing := range 4 { // of five segments; without the last, the log would only look older
		f := newFixture(t)
		for range 8 {
			f.appendEntry(int(wal.SegmentSizeBytes))
		}
		segments, err := f.store.segmentPaths()
		f.must(err)
		f.close()
		f.must(checkLog(f.dir, "n1"))
		f.must(os.Remove(segments[missing]))
		_, opening := f.open()
		for _, err := range []error{opening, checkLog(f.dir, "n1")} {
			if err == nil || !strings.Contains(err.Error(), quorum.RejoinAdvice) {
				t.Errorf("without segment %d: got %v", missing, err)
			}
		}
	}
}

func TestConsecutiveTornWritesAreRepaired(t *testing.T) {
	f := newFixture(t)
	f.appendEntry(10)
	for intact := uint64(2); intact <= 4; intact++ { // each write keeps its first entry
		f.must(f.store.Save(&quorum.Persist{Entries: append(singleEntry(intact, 1, 10), singleEntry(intact+1, 1, 2000)...), State: hardState(1, 1)}))
		path, data, _ := f.closeAndReadLastSegment()
		sector := (bytes.Index(data, bytes.Repeat([]byte("x"), 2000))/512 + 1) * 512
		clear(data[sector : sector+512])
		f.must(os.WriteFile(path, data, 0o600))
		if stored, err := f.open(); err != nil || len(stored.Entries) != int(intact) {
			t.Fatalf("read %d of %d entries: %v", len(stored.Entries), intact, err)
		}
	}
}

func TestCopyOfAnotherNodeIsRefused(t *testing.T) {
	f := newFixture(t)
	f.must(checkLog(f.dir, "n1"))
	f.close()
	f.must(checkLog(f.dir, "n1"))
	if checkLog(f.dir, "n2") == nil {
		t.Error("Check accepts it")
	}
	if _, _, err := Open(f.dir, "n2", slog.Default()); err == nil || !strings.Contains(err.Error(), `written by node "n1"`) {
		t.Errorf("got %v", err)
	}
}

// The tail of a deposed leader can reach beyond the snapshot that replaces it. If it came
// back, the log would end in an old term, and the node would vote for a stale candidate.
func TestSnapshotReplacesALongerLog(t *testing.T) {
	f := newFixture(t)
	for index := range uint64(4) {
		f.save(quorum.Persist{Entries: singleEntry(index+1, 1, 10), State: hardState(1, 0)})
	}
	snap := snapshotAt(2)
	snap.Term = new(uint64(2))
	f.save(quorum.Persist{Snapshot: snap, State: hardState(2, 2)})
	f.reopen()
	f.save(quorum.Persist{Entries: singleEntry(3, 2, 10), State: hardState(2, 2)})
	f.save(quorum.Persist{Checkpoint: snap, State: hardState(2, 3)})
	f.save(quorum.Persist{State: hardState(3, 3)})
	f.reopen()
}

func TestCreateDeletesNothing(t *testing.T) {
	for name, create := range map[string]func(path string) error{
		"a file":                            func(path string) error { return os.WriteFile(path, []byte("x"), 0o600) },
		"a link to a disk that is missing":  func(path string) error { return os.Symlink("missing", path) },
		"a directory that appeared by then": func(path string) error { return os.MkdirAll(path+"/data", 0o700) },
	} {
		f := &fixture{T: t, dir: t.TempDir()}
		f.reopen()
		f.must(create(Dir(f.dir)))
		if err := f.store.Save(&quorum.Persist{Identity: quorum.Identity{Cluster: 1, Member: 2}}); err == nil {
			t.Errorf("%s was replaced", name)
		}
		f.close()
	}
}

func TestCreateAcceptsAnEmptyDirectory(t *testing.T) {
	f := &fixture{T: t, dir: t.TempDir()}
	f.must(os.Mkdir(Dir(f.dir), 0o700))
	f.reopen()
	defer f.close()
	f.save(quorum.Persist{Identity: quorum.Identity{Cluster: 1, Member: 2}})
	f.reopen()
}

// checkLog is Check for logs whose entries hold arbitrary bytes.
func checkLog(dataDir, node string) error {
	_, err := Check(dataDir, node, slog.New(slog.DiscardHandler), nil)
	return err
}
