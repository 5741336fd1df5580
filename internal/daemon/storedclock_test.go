//go:build unix

package daemon

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/locks"
	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
	"holdfast/internal/test/testenv"
)

type replyCodes chan locks.Code

func (c replyCodes) Push(r *locks.Reply) {
	select {
	case c <- r.Code:
	default:
	}
}

// After a reboot the downtime may be unknown, so the journal must have the time of the stop.
func TestJournalEndsWithTheTimeOfTheStop(t *testing.T) {
	dir := t.TempDir()
	testenv.Set(t, "HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0", "HOLDFAST_DATA_DIR="+dir)
	d, err := New(config.Load(config.Sources{}), logging.New(io.Discard, "text", "n1"), "test", Host{})
	if err != nil {
		t.Fatal(err)
	}
	d.Start()
	replies := make(replyCodes, 1)
	d.node.Open(locks.Origin{}, replies).Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("job"), Lease: time.Hour}})
	if code := <-replies; code != locks.Granted {
		t.Errorf("the acquire got %v", code)
	}
	granted := lastEntryTime(t, dir)
	const quiet = 100 * time.Millisecond
	time.Sleep(quiet)
	if err := d.Stop(nil); err != nil {
		t.Fatal(err)
	}
	if counted := lastEntryTime(t, dir).Sub(granted); counted < quiet {
		t.Errorf("the journal ends %v after the grant, want at least %v", counted, quiet)
	}
}

func lastEntryTime(t *testing.T, dir string) (last replica.Time) {
	t.Helper()
	view := journal.NewView(dir)
	defer view.Close()
	l, err := journal.Open(journal.Config{Disk: view, Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = l.Replay(func(now replica.Time, _ replica.Position, _ []byte) error {
			last = now
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return last
}
