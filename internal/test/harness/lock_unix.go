//go:build unix

package harness

import (
	"os"
	"syscall"
)

// lockFile waits for an exclusive lock on f, which lasts until f is closed.
func lockFile(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }
