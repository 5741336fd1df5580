package journal

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData is fsync without the file's timestamps.
func syncData(f *os.File) error {
	for {
		switch err := unix.Fdatasync(int(f.Fd())); err {
		case nil:
			return nil
		case unix.EINTR:
		default:
			return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
		}
	}
}

// overwritesInPlace reports whether dir's file system can overwrite data without changing its metadata.
func overwritesInPlace(dir string) bool {
	var disk unix.Statfs_t
	return unix.Statfs(dir, &disk) == nil && (disk.Type == unix.EXT4_SUPER_MAGIC || disk.Type == unix.XFS_SUPER_MAGIC)
}
