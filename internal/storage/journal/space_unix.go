//go:build unix

package journal

import (
	"os"

	"golang.org/x/sys/unix"
)

// diskSize returns the size of the disk of dir, and how much of it this process may still fill. ok is
// false if that is unknown, or the file system has no fixed size.
func diskSize(dir string) (total, free int64, ok bool) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil || disk.Blocks == 0 || blockSize(&disk) <= 0 {
		return 0, 0, false
	}
	freeBlocks := int64(disk.Bavail)
	if os.Geteuid() == 0 { // root may use the reserved blocks
		freeBlocks = int64(disk.Bfree)
	}
	unit := uint64(blockSize(&disk))
	toBytes := func(blocks uint64) int64 { return int64(min(blocks, unlimitedBytes/unit) * unit) }
	return toBytes(uint64(disk.Blocks)), toBytes(uint64(max(freeBlocks, 0))), true
}
