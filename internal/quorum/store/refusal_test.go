package store

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/quorum"
)

// rawRecord is a record of any type and content. It gets a correct checksum.
type rawRecord struct {
	kind int64
	data []byte
}

var testMeta = metadata{Version: formatVersion, Node: "n1", Cluster: 0x1122334455667788, Member: 9}

func protoRecord(kind int64, m proto.Message) rawRecord {
	data, _ := proto.Marshal(m)
	return rawRecord{kind, data}
}

func metaRecord(m metadata) rawRecord {
	data, _ := json.Marshal(m)
	return rawRecord{wal.MetadataType, data}
}

func entryRecord(index uint64, data []byte) rawRecord {
	return protoRecord(wal.EntryType, &pb.Entry{Index: &index, Term: new(uint64(1)), Data: data})
}

func trailerOfWrite(number uint64) []byte {
	return append(binary.BigEndian.AppendUint64(testMeta.trailerMarker(), number), make([]byte, trailerBytes-16)...)
}

// frameRecords returns a segment that continues the checksum crc, and the checksum at its end.
func frameRecords(crc uint32, records ...rawRecord) (segment []byte, _ uint32) {
	for _, r := range append([]rawRecord{{kind: wal.CrcType}}, records...) {
		crc = crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), r.data)
		body, _ := proto.Marshal(&walpb.Record{Type: &r.kind, Crc: &crc, Data: r.data})
		header, padding := uint64(len(body)), -len(body)&(frameAlign-1)
		if padding > 0 {
			header |= uint64(0x80|padding) << 56
		}
		segment = slices.Concat(binary.LittleEndian.AppendUint64(segment, header), body, make([]byte, padding))
	}
	return segment, crc
}

// Each log differs from an intact one in one thing. Open and Check give the reason, and Open leaves the
// files unlocked.
func TestEachRefusalHasItsReason(t *testing.T) {
	meta, start := metaRecord(testMeta), protoRecord(wal.SnapshotType, &walpb.Snapshot{Index: new(uint64(0)), Term: new(uint64(0))})
	entry, state := entryRecord(1, trailerOfWrite(1)), protoRecord(wal.StateType, hardState(1, 1))
	intact, crc := frameRecords(0, meta, start, entry, state)
	only := func(records ...rawRecord) [][]byte {
		segment, _ := frameRecords(0, records...)
		return [][]byte{segment}
	}
	following := func(crc uint32) []byte { return segmentOf(frameRecords(crc, meta, state)) }
	changed := func(at int, value byte) [][]byte {
		segment := append(slices.Clone(intact), make([]byte, 200)...)
		segment[at] = value
		return [][]byte{segment}
	}
	stateAt := len(segmentOf(frameRecords(0, meta, start, entry)))
	garbage, unknownField := []byte{0xff}, []byte{0x78, 1}
	const damaged, foreign = "is damaged: ", "cannot open the Raft log in "
	for name, c := range map[string]struct {
		segments     [][]byte
		kind, reason string
		onlyOpen     bool // Check does not replay the entries
	}{
		"intact":              {segments: [][]byte{intact}},
		"two intact segments": {segments: [][]byte{intact, following(crc)}},

		"no segment":              {nil, damaged, "it has no segments", false},
		"no metadata":             {only(start, state), damaged, "has no header", false},
		"no snapshot":             {only(meta, entry, state), damaged, "its first segment is missing", false},
		"a foreign segment":       {[][]byte{intact, following(crc + 1)}, damaged, "a segment does not continue the previous one", false},
		"a torn earlier segment":  {[][]byte{intact[:len(intact)-frameAlign], following(crc)}, damaged, "and intact records follow", false},
		"a later format":          {only(metaRecord(metadata{Version: 2, Node: "n1", Member: 9}), start), foreign, "a later release (format 2)", false},
		"another node":            {only(metaRecord(metadata{Version: 1, Node: "n2", Member: 9}), start), foreign, `node "n2", and this is "n1"`, false},
		"unreadable metadata":     {only(rawRecord{wal.MetadataType, garbage}, start), damaged, "invalid character", false},
		"an unknown type":         {only(meta, start, rawRecord{9, garbage}), damaged, "a record has the unknown type 9", false},
		"an unreadable snapshot":  {only(meta, start, rawRecord{wal.SnapshotType, garbage}), damaged, "invalid wire-format", false},
		"an unreadable entry":     {only(meta, start, rawRecord{wal.EntryType, garbage}), damaged, "invalid wire-format", false},
		"an unreadable state":     {only(meta, start, rawRecord{wal.StateType, garbage}), damaged, "invalid wire-format", false},
		"a state of another type": {only(meta, start, rawRecord{wal.StateType, unknownField}), damaged, "holds data of another type", false},
		"a short trailer":         {only(meta, start, entryRecord(1, trailerOfWrite(1)[:trailerBytes-1]), state), damaged, "an entry has no trailer", false},
		"a trailer's marker":      {only(meta, start, entryRecord(1, make([]byte, trailerBytes)), state), damaged, "an entry has no trailer", false},
		"a changed byte":          {changed(stateAt-20, 1), damaged, "crc mismatch", false},
		"a changed length":        {changed(stateAt+1, 1), damaged, "has the wrong length", false},
		"a changed padding":       {changed(stateAt+7, intact[stateAt+7]^1|0x80), damaged, "has the wrong padding", false},
		"a gap in the entries":    {only(meta, start, entry, entryRecord(3, trailerOfWrite(1)), state), damaged, "slice bounds out of range", true},
		"a commit beyond the end": {only(meta, start, state), damaged, "it ends at entry 0, but entry 1 is committed", true},
	} {
		t.Run(name, func(t *testing.T) {
			f := &fixture{T: t, dir: t.TempDir()}
			defer f.close()
			f.must(os.Mkdir(Dir(f.dir), 0o700))
			f.must(os.WriteFile(filepath.Join(Dir(f.dir), "other"), nil, 0o600))
			for i, segment := range c.segments {
				f.must(os.WriteFile(filepath.Join(Dir(f.dir), fmt.Sprintf("%016x-%016x.wal", i, 2*i)), segment, 0o600))
			}
			checking := checkLog(f.dir, "n1")
			_, opening := f.open()
			_, again := f.open()
			errs := []error{opening, again, checking}
			if c.onlyOpen {
				errs = errs[:2]
			}
			for _, err := range errs {
				text := fmt.Sprint(err)
				if (err == nil) != (c.kind == "") || !strings.Contains(text, c.kind) || !strings.Contains(text, c.reason) ||
					strings.Contains(text, quorum.RejoinAdvice) != (c.kind == damaged) {
					t.Errorf("error %v; want %q and %q", err, c.kind, c.reason)
				}
			}
			if f.logOutput.Len() > 0 {
				t.Errorf("logged %s", &f.logOutput)
			}
		})
	}
}

func segmentOf(segment []byte, _ uint32) []byte { return segment }

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("out of range") }

// A panic while the log is read is reported as damage. The logger stands in for the library, because
// the known causes of its panics are refused earlier.
func TestPanicDuringOpenIsARefusal(t *testing.T) {
	f := &fixture{T: t, dir: t.TempDir()}
	segment, _ := frameRecords(0, metaRecord(testMeta), entryRecord(1, trailerOfWrite(1)))
	f.must(os.Mkdir(Dir(f.dir), 0o700))
	f.must(os.WriteFile(filepath.Join(Dir(f.dir), fmt.Sprintf("%016x-%016x.wal", 0, 0)), segment[:len(segment)-frameAlign], 0o600))
	_, _, err := Open(f.dir, "n1", slog.New(slog.NewTextHandler(panickingWriter{}, nil)))
	if want := "is damaged: unreadable record: out of range"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("error %v; want %q", err, want)
	}
}

// A running node's log may look damaged in the middle of a write.
func TestCheckPassesALogInUse(t *testing.T) {
	f := newFixture(t)
	f.must(os.WriteFile(filepath.Join(Dir(f.dir), fmt.Sprintf("%016x-%016x.wal", 0, 0)), []byte("half a record"), 0o600))
	f.must(checkLog(f.dir, "n1"))
	f.close()
	if checkLog(f.dir, "n1") == nil {
		t.Error("the same log passes when it is not in use")
	}
	f.must(checkLog(t.TempDir(), "n1"))
}

func TestHasWrongLength(t *testing.T) {
	segment, _ := frameRecords(7, rawRecord{wal.StateType, []byte("some data")})
	frame := segment[frameBytes(segment):]
	withLength := func(length byte) []byte { return append([]byte{length, 0, 0, 0, 0, 0, 0, 0}, frame[frameAlign:]...) }
	const atSectorEnd = sectorBytes - frameAlign
	for name, c := range map[string]struct {
		frame  []byte
		offset int64
		crc    uint32
		want   bool
	}{
		"too long":                      {withLength(200), 0, 7, true},
		"too long, at a sector's end":   {withLength(200), atSectorEnd, 7, true},
		"zero":                          {withLength(0), 0, 7, true},
		"zero, in a sector of its own":  {withLength(0), atSectorEnd, 7, false},
		"correct":                       {frame, 0, 7, false},
		"a record of another log":       {withLength(200), 0, 8, false},
		"a record that ends too early":  {withLength(200)[:frameAlign+10], 0, 7, false},
		"only a part of a length field": {frame[:frameAlign-1], 0, 7, false},
	} {
		if got := hasWrongLength(c.frame, c.offset, c.crc); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// Only a leader's snapshot replaces the entries after it, and only in the write that commits it.
func TestSnapshotRecordsThatKeepLaterEntries(t *testing.T) {
	snapshot := func(index uint64) rawRecord { return protoRecord(wal.SnapshotType, snapshotRecord(snapshotAt(index))) }
	commit := func(index uint64) rawRecord { return protoRecord(wal.StateType, hardState(1, index)) }
	entry := func(index uint64) rawRecord { return entryRecord(index, trailerOfWrite(1)) }
	for name, c := range map[string]struct {
		records     []rawRecord
		first, last uint64
	}{
		"a leader's snapshot":         {[]rawRecord{snapshot(2), commit(2)}, 2, 2},
		"a checkpoint":                {[]rawRecord{commit(2), snapshot(2), commit(2)}, 2, 3},
		"an interrupted snapshot":     {[]rawRecord{snapshot(2), commit(1)}, 0, 3},
		"one that is committed later": {[]rawRecord{snapshot(2), commit(1), commit(2)}, 2, 3},
		"one that entries follow":     {[]rawRecord{snapshot(2), entry(2), entry(3), commit(2)}, 2, 3},
	} {
		f := &fixture{T: t, dir: t.TempDir()}
		segment, _ := frameRecords(0, append([]rawRecord{metaRecord(testMeta), snapshot(0), entry(1), entry(2), entry(3), commit(0)}, c.records...)...)
		f.must(os.Mkdir(Dir(f.dir), 0o700))
		f.must(os.WriteFile(filepath.Join(Dir(f.dir), fmt.Sprintf("%016x-%016x.wal", 0, 0)), segment, 0o600))
		var err error
		f.model, err = f.open()
		if f.close(); err != nil || f.model.Snapshot.GetIndex() != c.first || (f.model.Snapshot == nil) != (c.first == 0) || f.lastIndex() != c.last {
			t.Errorf("%s: read %s, error %v", name, describeStored(f.model), err)
		}
	}
}
