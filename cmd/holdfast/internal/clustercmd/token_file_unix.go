//go:build unix

package clustercmd

import (
	"os"
	"path/filepath"
	"syscall"
)

// lockDirectoryOf makes commands that edit path take turns, so that none brings back a revoked
// token. Where the directory cannot be locked, the command goes ahead.
func lockDirectoryOf(path string) (unlock func()) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return func() {}
	}
	syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	return func() { dir.Close() }
}

func copyOwner(to *os.File, from os.FileInfo) error {
	owner := from.Sys().(*syscall.Stat_t)
	return to.Chown(int(owner.Uid), int(owner.Gid))
}
