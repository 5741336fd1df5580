package journal

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlockSizeIsNotTheTransferSize(t *testing.T) {
	if got := blockSize(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}); got != 4096 {
		t.Errorf("the unit is %d bytes, want 4096", got)
	}
}
