package journal

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

const (
	placedName = "journal"
	madeName   = "journal.new"
	asideName  = "journal.old"
)

// disk is a directory. Tests have one that fails.
type disk interface {
	Open(name string) (io.ReadCloser, error)
	Create(name string) (writable, error)
	Rename(from, to string) error // on disk when it returns
	Remove(name string) error
}

// folder is a directory of the system's.
type folder string

func (d folder) path(name string) string { return filepath.Join(string(d), name) }

func (d folder) Open(name string) (io.ReadCloser, error) { return os.Open(d.path(name)) }

func (d folder) Create(name string) (writable, error) {
	return os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
}

func (d folder) Remove(name string) error { return os.Remove(d.path(name)) }

func (d folder) Rename(from, to string) error {
	if err := os.Rename(d.path(from), d.path(to)); err != nil {
		return err
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	return errors.Join(fsyncDir(dir), dir.Close())
}

// fsyncDir is replaced in tests: only a power failure shows that it was left out.
var fsyncDir = (*os.File).Sync

// SetAside takes the journal of an earlier process out of the way, for a node that
// keeps none: were one switched on again later, it would bring back locks that
// others were given meanwhile. It reports whether there was one.
func SetAside(dir string) (bool, error) {
	err := folder(dir).Rename(placedName, asideName)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
