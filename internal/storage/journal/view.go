package journal

import (
	"io"
	"os"
	"path/filepath"
)

// View is a read-only FileSystem that shows the journal as it was when NewView was called. Without
// it, a reader beside the running node would take records appended between its passes for damage.
type View struct {
	FileSystem // nil: only Open can be called
	file       *os.File
	size       int64
	err        error
}

// NewView opens the journal in dir. Open returns any error.
func NewView(dir string) *View {
	v := &View{}
	if v.file, v.err = os.Open(filepath.Join(dir, journalName)); v.err == nil {
		v.size, v.err = v.file.Seek(0, io.SeekEnd)
	}
	return v
}

// Open returns a reader of the journal.
func (v *View) Open(string) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(v.file, 0, v.size)), v.err
}

// isGrowing reports whether disk is a View of a journal that has grown since. Such a view can end in
// the middle of a write.
func isGrowing(disk FileSystem) bool {
	v, ok := disk.(*View)
	if !ok {
		return false
	}
	info, err := v.file.Stat()
	return err == nil && info.Size() > v.size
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
