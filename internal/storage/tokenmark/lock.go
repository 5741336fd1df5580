//go:build unix

package tokenmark

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// lockDir takes an exclusive flock on the directory's lock file. The kernel releases it however the
// process ends, so a leftover file is harmless. The PID in the file is only informational.
func lockDir(path string) (*os.File, error) {
	name := filepath.Join(path, lockFileName)
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("data directory %s: %w%s", path, ErrInUse, lockHolderSuffix(name)), f.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
	}
	// Failing to write the PID, as on a full disk, must not prevent startup.
	if f.Truncate(0) == nil {
		_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	}
	return f, nil
}

// lockHolderSuffix returns ", PID n" for an error message, or "" if the lock file holds no PID.
func lockHolderSuffix(name string) string {
	pid, err := os.ReadFile(name)
	if err != nil || len(strings.TrimSpace(string(pid))) == 0 {
		return ""
	}
	return ", PID " + strings.TrimSpace(string(pid))
}
