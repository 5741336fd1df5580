package flaky

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func failFirstRun(t *testing.T) {
	if os.Mkdir(filepath.Join(os.Getenv("RUNS"), t.Name()), 0o755) == nil {
		t.Fatal("the first run fails")
	}
}

func TestAlwaysFails(t *testing.T) { t.Fail() }

func TestThenHangs(t *testing.T) {
	failFirstRun(t)
	time.Sleep(time.Hour)
}

func TestThenPasses(t *testing.T) {
	failFirstRun(t)
	if !testing.Short() {
		t.Error("the stage's flags are missing")
	}
}

func TestThenSkips(t *testing.T) {
	failFirstRun(t)
	t.Skip()
}
