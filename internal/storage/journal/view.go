package journal

import (
	"io"
	"math"
	"os"
	"path/filepath"
)

// View is a read-only FileSystem for a reader beside the running node. It keeps showing the file that
// it has opened, also when a compaction replaces that.
type View struct {
	FileSystem // nil: only Open can be called
	file       *os.File
	err        error
}

// NewView opens the journal in dir. Open returns any error.
func NewView(dir string) *View {
	v := &View{}
	v.file, v.err = os.Open(filepath.Join(dir, journalName))
	return v
}

// Open returns a reader of the journal.
func (v *View) Open(string) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(v.file, 0, math.MaxInt64)), v.err
}

// besideNode marks a FileSystem whose journal another process may be writing.
func (*View) besideNode() {}

// isBeingWritten reports whether the first record that was unreadable has become readable. What
// followed the intact records was then neither a torn write nor damage, but a running node's work.
func (l *Log) isBeingWritten() bool {
	_, isBesideNode := l.cfg.Disk.(interface{ besideNode() })
	var again recoveredFile
	return isBesideNode && l.readFile(again.scanIntactRecords) == nil && again.numRecords > l.recovered.numRecords
}

// Close closes the journal.
func (v *View) Close() error {
	if v.file == nil {
		return nil
	}
	return v.file.Close()
}

// Exists reports whether dir has a journal.
func Exists(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, journalName))
	return err == nil
}
