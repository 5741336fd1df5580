package tokenmark

import (
	"os"
	"testing"
)

// After the first two marks, Store reuses the previous mark's file and creates no new one.
func TestStoreReusesThePreviousFile(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 100)
	mustStore(t, d, 200)
	d.openFile = func(path string) (*os.File, error) { return os.OpenFile(path, os.O_WRONLY, 0) }
	for mark := uint64(300); mark < 1000; mark += 100 {
		mustStore(t, d, mark)
	}
	if got := markAfterReopen(t, d); got != 900 {
		t.Errorf("kept %d, want 900", got)
	}
}
