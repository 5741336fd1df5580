//go:build unix

package journal

import (
	"math"

	"golang.org/x/sys/unix"
)

// freeBytes returns the space that is left for dir, or a huge number if that is unknown.
func freeBytes(dir string) int64 {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return math.MaxInt64 / 2
	}
	return int64(disk.Bavail) * int64(disk.Bsize)
}
