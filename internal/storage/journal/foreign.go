package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// A file is foreign if it has the journal's name, but this process has neither read nor written it,
// or another program has overwritten it. What that means depends on where it is.
var (
	// errReplaced means a foreign file in the directory that the node has locked. No other node can have
	// written it there, so it is a copy, and the Owner's state is newer.
	errReplaced = errors.New("was replaced or overwritten")

	// ErrForeign means a foreign file in another directory that now has the same path, as on a disk that
	// was mounted late. That file is the real journal, so it is left as it is.
	ErrForeign = errors.New("not the journal that this node has been using")
)

// checkOwn returns nil if name refers to this process's journal.
func (d *osDir) checkOwn(name string) error {
	named, err := os.Stat(d.path(name))
	switch {
	case err != nil:
		return err
	case !os.SameFile(named, d.own):
		return d.foreignError()
	case d.renamed != nil && !d.renamed.closed:
		return d.renamed.checkContent()
	case isModified(d.own, named):
		return d.foreignError()
	}
	return nil
}

func isModified(before, now fs.FileInfo) bool {
	return now.Size() != before.Size() || !now.ModTime().Equal(before.ModTime())
}

// foreignError returns the error for a foreign journal.
func (d *osDir) foreignError() error {
	d.own = nil // another file may get its inode number
	if d.isLocked != nil && d.isLocked() {
		return fmt.Errorf("%s %w", d.path(journalName), errReplaced)
	}
	return fmt.Errorf("%s is %w", d.path(journalName), ErrForeign)
}

// keepForeign gives a foreign file a name that is not in use.
func (d *osDir) keepForeign(name string) error {
	for number := 1; ; number++ {
		kept := d.path(fmt.Sprintf("%s.foreign-%d", name, number))
		_, err := os.Lstat(kept)
		if err == nil {
			continue
		}
		if !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := os.Rename(d.path(name), kept); err != nil {
			return err
		}
		d.log.Warn("another program has replaced the journal: keeping that file, and writing the locks from memory",
			"event", "journal", "kept", kept)
		return nil
	}
}
