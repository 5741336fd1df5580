package journal

import "golang.org/x/sys/unix"

// blockSize returns the unit of the disk's block counts. Bsize is the preferred size of a transfer, which is
// far larger on some file systems, such as a virtual machine's shared folder.
func blockSize(disk *unix.Statfs_t) int64 { return int64(disk.Frsize) }
