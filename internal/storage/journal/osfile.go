package journal

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
)

const (
	// zeroStepBytes is how far the zeros are extended at a time. It is a multiple of blockBytes.
	zeroStepBytes = 256 << 10

	// maxSmallWriteBytes is the size from which a write gains less from zeros than they cost.
	maxSmallWriteBytes = 64 << 10

	// spareBytes is the space that zeros leave free, besides that for a compaction.
	spareBytes = 8 << 20
)

var zeros [zeroStepBytes]byte

// osFile is a journal file on a real disk. It keeps zeros ahead of its records, and notices when
// another program overwrites it.
type osFile struct {
	dir  *osDir
	file *os.File

	end, syncedEnd int64 // of the records
	zerosEnd       int64 // of the zeros that were last due, even if they were not written

	recent         []byte // the last two writes
	lastWriteBytes int
	readBuf        []byte

	closed bool
}

// Write appends p, unless the file has been overwritten.
func (f *osFile) Write(p []byte) (int, error) {
	if err := f.checkContent(); err != nil {
		return 0, err
	}
	n, err := f.file.Write(p)
	f.end += int64(n)
	f.recent = slices.Delete(f.recent, 0, len(f.recent)-f.lastWriteBytes)
	f.recent, f.lastWriteBytes = append(f.recent, p[:n]...), n
	return n, err
}

// checkContent returns an error if the file has lost its last two writes. The last one alone would
// prove nothing if the file was overwritten between the previous check and that write.
func (f *osFile) checkContent() error {
	f.readBuf = slices.Grow(f.readBuf[:0], len(f.recent))[:len(f.recent)]
	_, err := f.file.ReadAt(f.readBuf, f.end-int64(len(f.recent)))
	switch isLost := err == io.EOF || (err == nil && !bytes.Equal(f.readBuf, f.recent)); {
	case !isLost:
		return err
	case f == f.dir.renamed:
		return f.dir.foreignError()
	}
	return fmt.Errorf("%s was overwritten", f.file.Name())
}

// Sync makes the records durable, together with any zeros that are due.
func (f *osFile) Sync() error {
	isSmall := f.end-f.syncedEnd < maxSmallWriteBytes
	if isSmall && f.zerosEnd-f.end < maxSmallWriteBytes {
		f.extendZeros()
	}
	f.syncedEnd = f.end
	err := syncData(f.file)
	if err != nil { // the kernel may drop those writes, which is no sign of another program
		f.recent, f.lastWriteBytes = nil, 0
	}
	return err
}

// extendZeros reports no error, because the records do not need the zeros.
func (f *osFile) extendZeros() {
	from := max(f.end, f.zerosEnd)
	f.zerosEnd = (from/zeroStepBytes + 1) * zeroStepBytes
	if !f.dir.mayWriteZeros(f.zerosEnd) {
		return
	}
	if _, err := f.file.WriteAt(zeros[:f.zerosEnd-from], from); err != nil {
		_ = f.Trim() // a quota is nearly used up, for example
	}
}

// hasRoomForZeros keeps zeros off a disk on which needsCompaction might soon find space short.
func hasRoomForZeros(fileBytes, freeBytes int64) bool { return freeBytes > 2*fileBytes+spareBytes }

// Trim removes the zeros.
func (f *osFile) Trim() error { return f.file.Truncate(f.end) }

// Close notes the size and time of the journal, by which a later change is noticed.
func (f *osFile) Close() error {
	if d := f.dir; f == d.renamed && d.own != nil && f.checkContent() == nil {
		d.own, _ = f.file.Stat() // nil makes it foreign, so that it is kept
	}
	f.closed = true
	return f.file.Close()
}
