//go:build linux && (amd64 || arm64)

package filetrace

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Image is the content of the files in a directory, by relative path.
type Image map[string]string

// Restore writes the files to dir.
func (im Image) Restore(t testing.TB, dir string) {
	t.Helper()
	for name, content := range im {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// Crash is one way in which the code could have ended.
type Crash struct {
	Cause string
	Left  Image
}

// Disk models which parts of a directory are durable. A file's content is durable as of its last sync.
// All names are durable as of the last sync of any directory, as in a file system with a metadata
// journal. Writes are not torn.
type Disk struct {
	t   testing.TB
	dir string

	// Files are known by their inode numbers. They are kept open, so that no number is used again.
	files         map[uint64]*os.File
	syncedContent map[uint64]string
	syncedNames   map[string]uint64
}

// NewDisk returns a model in which the present content of dir is durable. The caller must close it.
func NewDisk(t testing.TB, dir string) *Disk {
	d := &Disk{t: t, dir: dir, files: map[uint64]*os.File{}, syncedContent: map[uint64]string{}}
	d.syncedNames = d.names()
	for _, inode := range d.syncedNames {
		d.syncedContent[inode] = d.content(inode)
	}
	return d
}

// Close closes the files that the model has seen.
func (d *Disk) Close() {
	for _, f := range d.files {
		f.Close()
	}
}

// Apply records an operation that is going to succeed. Call it from Run's callback, after Crashes.
func (d *Disk) Apply(op Op) {
	if op.Name != "sync" {
		return
	}
	names := d.names()
	if inode, isFile := names[op.Path]; isFile {
		d.syncedContent[inode] = d.content(inode)
	} else if info, err := os.Stat(filepath.Join(d.dir, op.Path)); err == nil && info.IsDir() {
		d.syncedNames = names
	}
}

// Crashes returns what a kill and the worst power failures would leave now.
func (d *Disk) Crashes() []Crash {
	killed, dataLost, allLost := Image{}, Image{}, Image{}
	for name, inode := range d.names() {
		killed[name], dataLost[name] = d.content(inode), d.syncedContent[inode]
	}
	for name, inode := range d.syncedNames {
		allLost[name] = d.syncedContent[inode]
	}
	return []Crash{{"a kill", killed}, {"a power failure that keeps unsynced names", dataLost}, {"a power failure", allLost}}
}

// names returns the inode number of each file.
func (d *Disk) names() map[string]uint64 {
	names := map[string]uint64{}
	err := fs.WalkDir(os.DirFS(d.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = d.addFile(names, name)
		}
		if errors.Is(err, fs.ErrNotExist) { // a goroutine that is not traced has removed it
			return nil
		}
		return err
	})
	if err != nil {
		d.t.Fatal(err)
	}
	return names
}

func (d *Disk) addFile(names map[string]uint64, name string) error {
	f, err := os.Open(filepath.Join(d.dir, name))
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	inode := info.Sys().(*syscall.Stat_t).Ino
	if names[name] = inode; d.files[inode] != nil {
		return f.Close()
	}
	d.files[inode] = f
	return nil
}

func (d *Disk) content(inode uint64) string {
	data, err := io.ReadAll(io.NewSectionReader(d.files[inode], 0, 1<<62))
	if err != nil {
		d.t.Fatal(err)
	}
	return string(data)
}
