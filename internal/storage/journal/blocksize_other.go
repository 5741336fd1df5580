//go:build unix && !linux

package journal

import "golang.org/x/sys/unix"

// blockSize returns the unit of the disk's block counts.
func blockSize(disk *unix.Statfs_t) int64 { return int64(disk.Bsize) }
