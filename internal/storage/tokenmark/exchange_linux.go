package tokenmark

import (
	"os"

	"golang.org/x/sys/unix"
)

// swapIntoPlace atomically exchanges the files temp and name, so that the next mark can reuse the
// old file's disk space. If the exchange fails, as it does without an old file or on some file
// systems, it renames instead.
func swapIntoPlace(temp, name string) error {
	if unix.Renameat2(unix.AT_FDCWD, temp, unix.AT_FDCWD, name, unix.RENAME_EXCHANGE) == nil {
		return nil
	}
	return os.Rename(temp, name)
}
