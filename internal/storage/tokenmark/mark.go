// Package tokenmark persists the token high-water mark. Every fencing token issued so far is below
// the mark on disk, so a node that restarts above it never repeats a token or goes backwards, even
// if the clock was set back. The exception is a node with peers in priority mode, whose tokens follow
// the clock past a mark that a pause or a slow disk keeps behind.
//
// The mark is a reservation: it is written slightly ahead of the tokens in use, never per grant.
// Writes are atomic, so a full disk, a crash or a power failure leaves either the old mark or the
// new one. On Linux the file of the previous mark is kept and overwritten, so a write needs no free
// space.
package tokenmark

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

const (
	lockFileName = "lock"
	markFileName = "token-mark"
	tempFileName = "token-mark.new" // the next mark is written here first; never read
)

// ErrInUse means that another process has locked the directory.
var ErrInUse = errors.New("in use by another process")

// Dir is an open data directory, locked against other processes.
type Dir struct {
	// Immutable after Open.
	path     string
	dir      *os.File                            // kept open, so that no other directory gets its inode number
	openFile func(path string) (*os.File, error) // replaced in tests to simulate a full disk

	mu         sync.Mutex // guards storedMark, and serializes writes
	storedMark uint64     // the mark on disk

	lockMu   sync.Mutex // guards lockFile
	lockFile *os.File
}

// Open locks the directory and returns its mark, or 0 if none has been stored. It creates the
// directory if it is missing, but not its parents. The error wraps ErrInUse if another process
// holds the lock.
func Open(path string) (*Dir, uint64, error) {
	if err := create(path); err != nil {
		return nil, 0, err
	}
	lock, err := lockDir(path)
	if err != nil {
		return nil, 0, err
	}
	d := &Dir{path: path, lockFile: lock, openFile: openForOverwrite}
	if d.storedMark, err = readMark(filepath.Join(path, markFileName)); err != nil {
		return nil, 0, errors.Join(err, lock.Close())
	}
	if d.dir, err = os.Open(path); err != nil {
		return nil, 0, errors.Join(fmt.Errorf("open data directory: %w", err), lock.Close())
	}
	return d, d.storedMark, nil
}

// IsLocked reports whether the path still leads to the directory that Open has locked, and no other
// process has taken that over. If only the lock file was deleted or replaced, it locks the new one.
func (d *Dir) IsLocked() bool {
	d.lockMu.Lock()
	defer d.lockMu.Unlock()
	if !isAt(d.dir, d.path) {
		return false
	}
	if isAt(d.lockFile, filepath.Join(d.path, lockFileName)) {
		return true
	}
	lock, err := lockDir(d.path)
	if err != nil {
		return false
	}
	_ = d.lockFile.Close() // it has lost its name
	d.lockFile = lock
	return true
}

// isInAnothersDirectory reports whether the path now leads to a directory that another process has used,
// as on a disk that was mounted late. The mark there may be higher than this one.
func (d *Dir) isInAnothersDirectory() bool {
	if isAt(d.dir, d.path) {
		return false
	}
	_, err := os.Lstat(filepath.Join(d.path, lockFileName))
	return err == nil
}

// isAt reports whether path leads to the open file f.
func isAt(f *os.File, path string) bool {
	open, openErr := f.Stat()
	named, namedErr := os.Stat(path)
	return openErr == nil && namedErr == nil && os.SameFile(open, named)
}

// CreateAll creates a directory and its missing parents, durably.
func CreateAll(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(parent); errors.Is(err, os.ErrNotExist) && parent != path {
		if err := CreateAll(parent); err != nil {
			return err
		}
	}
	return create(path)
}

// create creates a directory unless it exists.
func create(path string) error {
	err := os.Mkdir(path, 0o700)
	if err == nil {
		err = syncDir(filepath.Dir(filepath.Clean(path))) // otherwise a power failure could lose the new directory
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create data directory: %w", err)
	}
	return nil
}

// Store makes mark durable. It does nothing unless mark is above the stored one, so the mark never
// decreases. After an error the old mark remains valid.
func (d *Dir) Store(mark uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if mark <= d.storedMark {
		return nil
	}
	if d.isInAnothersDirectory() {
		return fmt.Errorf("store token mark: %s is no longer the directory that this node has locked", d.path)
	}
	if err := d.replaceMarkFile(encodeMark(mark)); err != nil {
		return fmt.Errorf("store token mark: %w", err)
	}
	d.storedMark = mark
	return nil
}

// Close unlocks the directory.
func (d *Dir) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lockMu.Lock()
	defer d.lockMu.Unlock()
	return errors.Join(d.dir.Close(), d.lockFile.Close())
}

// replaceMarkFile atomically replaces the mark file with text. It fsyncs the new file before
// renaming it, and the directory before returning.
func (d *Dir) replaceMarkFile(text []byte) error {
	temp := filepath.Join(d.path, tempFileName)
	if err := d.writeSynced(temp, text); err != nil {
		return err
	}
	if err := swapIntoPlace(temp, filepath.Join(d.path, markFileName)); err != nil {
		return err
	}
	return syncDir(d.path)
}

func (d *Dir) writeSynced(path string, text []byte) error {
	f, err := d.openFile(path)
	if err != nil {
		return err
	}
	if _, err := f.Write(text); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Truncate(int64(len(text))); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

// openForOverwrite opens or creates a file without truncating it, which would free its disk space.
func openForOverwrite(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
}

// fsyncDir is a variable so that tests can check that it is called; otherwise only a power failure
// would reveal its absence.
var fsyncDir = (*os.File).Sync

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(fsyncDir(dir), dir.Close())
}
