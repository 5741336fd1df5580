package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/syndtr/goleveldb/leveldb/journal"
	"github.com/syndtr/goleveldb/leveldb/util"

	"holdfast/internal/replica"
)

// frameRecords returns a file with records of any content, and correct checksums.
func frameRecords(records ...[]byte) []byte {
	var file bytes.Buffer
	w := journal.NewWriter(&file)
	for _, r := range records {
		part, _ := w.Next()
		part.Write(r)
	}
	w.Close()
	return file.Bytes()
}

// rawRecord returns a record that follows a complete snapshot.
func rawRecord(number uint64, boot byte, entries ...byte) []byte {
	f := &outputFile{lastRecord: number, snapshotComplete: true}
	return append(appendHeader(nil, f, clockStamp{bootID: [16]byte{boot}}), entries...)
}

func rawEntry(now replica.Time, text string) []byte {
	b := batch{accepting: true}
	b.add(now, replica.Position{Epoch: 1, Seq: 2}, nil, []byte(text))
	return b.buf
}

func replayTexts(l *Log) (texts []string, err error) {
	err = l.Replay(func(_ replica.Time, _ replica.Position, entry []byte) error {
		texts = append(texts, string(entry))
		return nil
	})
	return texts, err
}

// A record with a correct checksum is never taken for a torn write.
func TestMalformedRecordsAreRefused(t *testing.T) {
	header, entry := rawRecord(2, 1), rawEntry(300, "text")
	refusals := map[string]string{
		string(slices.Concat([]byte{2}, header[1:])): "it is of version 2, but this program supports version 1",
		string([]byte{2}): "it is of version 2",
		string(slices.Concat(header, rawEntry(1<<62+1, ""))):          errTruncatedEntry.Error(),
		string(slices.Concat(header, bytes.Repeat([]byte{0xff}, 11))): errTruncatedEntry.Error(),
	}
	for size := range len(header) {
		refusals[string(header[:size])] = errTruncatedHeader.Error()
	}
	for size := 1; size < len(entry); size++ {
		refusals[string(slices.Concat(header, entry[:size]))] = errTruncatedEntry.Error()
	}
	for record, want := range refusals {
		_, _, err := openJournalBytes(frameRecords(rawRecord(1, 1), []byte(record)))
		if err == nil || !strings.Contains(err.Error(), "is damaged: "+want) {
			t.Errorf("record %x: error %v; want %q", record, err, want)
		}
	}
	if _, logged, err := openJournalBytes(frameRecords(rawRecord(1, 1), slices.Concat(header, entry))); err != nil || logged != "" {
		t.Errorf("the whole record: error %v, logged %q", err, logged)
	}
}

// A key can hold the bytes of a framed record. In a torn write, only one that could have been written
// later shows that the write was complete.
func TestRecordsInsideATornWrite(t *testing.T) {
	asType := func(kind byte, record []byte) []byte {
		frame := frameRecords(record)
		frame[6] = kind
		binary.LittleEndian.PutUint32(frame, util.NewCRC(frame[6:]).Value())
		return frame
	}
	for name, c := range map[string]struct {
		inside  []byte
		refused bool
	}{
		"a later record":          {frameRecords(rawRecord(3, 1)), true},
		"the first chunk of one":  {asType(chunkTypeFirst, rawRecord(3, 1)), true},
		"a middle chunk":          {asType(chunkTypeFirst+1, rawRecord(3, 1)), false},
		"the torn record itself":  {frameRecords(rawRecord(2, 1)), false},
		"one from another boot":   {frameRecords(rawRecord(3, 2)), false},
		"one with a bad checksum": {withBitFlipped(frameRecords(rawRecord(3, 1)), 0), false},
		"a chunk of other bytes":  {frameRecords([]byte("text")), false},
	} {
		file := frameRecords(rawRecord(1, 1), rawRecord(2, 1, rawEntry(1, string(c.inside)+"end")...))
		if _, _, err := openJournalBytes(file[:len(file)-1]); errors.Is(err, errMissingRecord) != c.refused || err != nil && !c.refused {
			t.Errorf("%s: error %v", name, err)
		}
	}
	// Without an intact record, no boot is known.
	if _, _, err := openJournalBytes(withBitFlipped(frameRecords(rawRecord(1, 1), rawRecord(2, 1)), 0)); !errors.Is(err, errMissingRecord) {
		t.Errorf("damage in the first record: error %v", err)
	}
}

// The last record spans blocks, and any of them is damaged. Its header may span two as well.
func TestTornRecordOfSeveralBlocks(t *testing.T) {
	for _, room := range []int{1000, 20, chunkHeaderBytes, 3} {
		first := rawRecord(1, 1, rawEntry(1, strings.Repeat("x", 20_000))...)
		first = rawRecord(1, 1, rawEntry(1, strings.Repeat("x", 20_000+blockBytes-room-len(frameRecords(first))))...)
		file := frameRecords(first, rawRecord(2, 1, rawEntry(1, strings.Repeat("y", 2*blockBytes))...))
		for _, at := range []int{blockBytes + 100, len(file) - 1} {
			l, logged, err := openJournalBytes(withBitFlipped(file, at))
			if want := fmt.Sprintf("offset=%d bytes=%d\n", blockBytes-room, len(file)-blockBytes+room); err != nil || !strings.Contains(logged, want) {
				t.Fatalf("%d bytes left in the block, damage at %d: error %v, logged %q; want %q", room, at, err, logged, want)
			}
			if texts, err := replayTexts(l); err != nil || len(texts) != 1 {
				t.Errorf("replayed %d entries, error %v", len(texts), err)
			}
		}
	}
}

func TestReplayEndsWithTheIntactRecords(t *testing.T) {
	file := frameRecords(rawRecord(1, 1, rawEntry(1, "a")...), rawRecord(2, 1, slices.Concat(rawEntry(1, "b"), rawEntry(1, "c"))...),
		rawRecord(1, 1, rawEntry(1, "stale")...), rawRecord(3, 1, rawEntry(1, "stale")...))
	l, _, err := openJournalBytes(file)
	if err != nil {
		t.Fatal(err)
	}
	if texts, err := replayTexts(l); err != nil || !slices.Equal(texts, []string{"a", "b", "c"}) {
		t.Errorf("replayed %q, error %v", texts, err)
	}
	for failing := 1; failing <= 3; failing++ {
		calls := 0
		err := l.Replay(func(replica.Time, replica.Position, []byte) error {
			if calls++; calls == failing {
				return io.ErrClosedPipe
			}
			return nil
		})
		if calls != failing || !errors.Is(err, io.ErrClosedPipe) || !strings.HasPrefix(err.Error(), "journal data/journal: ") {
			t.Errorf("call %d fails: %d calls, error %v", failing, calls, err)
		}
	}
}

// unreadableFS has an I/O error in one pass through the journal.
type unreadableFS struct {
	FileSystem
	data         []byte
	pass, offset int // offset -1 is in Open, and one beyond the data in Close
}

var errUnreadable = &fs.PathError{Op: "read", Path: journalName, Err: syscall.EIO}

type failingCloser struct{ io.Reader }

func (failingCloser) Close() error { return errUnreadable }

func (u *unreadableFS) Open(string) (io.ReadCloser, error) {
	switch u.pass--; {
	case u.pass != 0:
		return io.NopCloser(bytes.NewReader(u.data)), nil
	case u.offset < 0:
		return nil, errUnreadable
	case u.offset > len(u.data):
		return failingCloser{bytes.NewReader(u.data)}, nil
	}
	return io.NopCloser(io.MultiReader(bytes.NewReader(u.data[:u.offset]), iotest.ErrReader(errUnreadable))), nil
}

// An I/O error is reported as such: it is neither the end of the journal, nor a reason to move it away.
func TestReadErrorsAreReported(t *testing.T) {
	data := frameRecords(rawRecord(1, 1, rawEntry(1, "a")...), rawRecord(2, 1, rawEntry(1, strings.Repeat("b", blockBytes))...))
	for pass := 1; pass <= 3; pass++ {
		for _, offset := range []int{-1, 0, 100, blockBytes + 10, len(data), len(data) + 1} {
			want := "read journal: "
			l, err := Open(testConfig(&unreadableFS{data: data, pass: pass, offset: offset}))
			if pass == 3 && err == nil {
				want = "journal data/journal: "
				_, err = replayTexts(l)
			}
			if !errors.Is(err, syscall.EIO) || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("pass %d, offset %d: error %v; want %q", pass, offset, err, want)
			}
		}
	}
}

// Across a reboot, the downtime counts only if the record says that its wall clock was synchronised.
func TestClockResumesAfterReboot(t *testing.T) {
	for synced, want := range map[bool]time.Duration{true: time.Minute - wallClockSkew, false: 0} {
		stamp := clockStamp{bootID: [16]byte{1}, wall: time.Unix(1e9, 0), wallSynced: synced}
		cfg := testConfig(newMemoryFS())
		cfg.Clock = Clock{func() clockStamp { return stamp }}
		l, _ := Open(cfg)
		o := newFakeOwner(l)
		w := &writer{Log: l, owner: o}
		for w.step() {
		}
		l.Append(900, o.position, nil, nil)
		l.Append(500, o.position, nil, nil) // the clock continues from the latest time
		w.step()
		stamp.wall = stamp.wall.Add(time.Second) // the seal must not move the stamp
		w.close()
		stamp = clockStamp{bootID: [16]byte{2}, wall: time.Unix(1e9+60, 0), wallSynced: true}
		if next, err := Open(cfg); err != nil || next.Now() != replica.Time(900).Add(want) {
			t.Errorf("synchronised %v: the clock continues at %d, error %v; want %v later", synced, next.Now(), err, want)
		}
	}
}

func TestNoJournalIsAnEmptyOne(t *testing.T) {
	cfg := testConfig(newMemoryFS())
	cfg.Clock = Clock{func() clockStamp { return clockStamp{bootID: [16]byte{1}, uptime: time.Hour} }}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if texts, err := replayTexts(l); err != nil || len(texts) > 0 || l.Now() != 0 {
		t.Errorf("replayed %q, error %v, time %d", texts, err, l.Now())
	}
}
