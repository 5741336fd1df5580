//go:build unix

package tokenmark

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Check returns the error that Open or Store would hit in a directory, without locking it or
// leaving anything in it.
func Check(path string) error {
	path = filepath.Clean(path)
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		if err := checkWritable(filepath.Dir(path), true); err != nil {
			return fmt.Errorf("cannot create %s: %w", path, err)
		}
		return nil
	}
	if err := checkWritable(path, true); err != nil {
		return err
	}
	for _, name := range []string{lockFileName, markFileName, tempFileName} {
		if err := checkWritable(filepath.Join(path, name), false); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	_, err := readMark(filepath.Join(path, markFileName))
	return err
}

// IsWritableDir reports whether path exists, and this process may create files in it.
func IsWritableDir(path string) bool { return unix.Access(path, unix.W_OK|unix.X_OK) == nil }

func checkWritable(path string, wantDir bool) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case wantDir && !info.IsDir():
		err = unix.ENOTDIR
	case wantDir && unix.Access(filepath.Join(path, lockFileName), unix.F_OK) == nil: // a node has written here, and may be running
		err = unix.Access(path, unix.W_OK|unix.X_OK)
	case wantDir:
		// Try to create something: for root, access(2) succeeds even if nothing can be created.
		var probe string
		if probe, err = os.MkdirTemp(path, ".holdfast-check-"); err == nil {
			err = os.Remove(probe)
		}
	case info.IsDir():
		err = unix.EISDIR
	default:
		err = unix.Access(path, unix.R_OK|unix.W_OK)
	}
	if err != nil {
		return fmt.Errorf("%s is not writable: %w", path, err)
	}
	return nil
}
