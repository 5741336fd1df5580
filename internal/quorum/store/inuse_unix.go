//go:build unix

package store

import (
	"os"
	"syscall"
)

// isInUse tests the lock on the last segment without taking it. F_GETLK also reports the kinds of
// lock that the library takes: an open file description lock on Linux, and flock on macOS.
func (s *Store) isInUse() bool {
	all, _ := s.segmentPaths() // verifySegments reports the errors
	if len(all) == 0 {
		return false
	}
	f, err := os.Open(all[len(all)-1])
	if err != nil {
		return false
	}
	defer f.Close()
	lock := syscall.Flock_t{Type: syscall.F_RDLCK}
	return syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock) == nil && lock.Type != syscall.F_UNLCK
}
