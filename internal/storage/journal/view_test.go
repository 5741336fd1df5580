package journal

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syndtr/goleveldb/leveldb/journal"
)

func TestViewIgnoresLaterWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), journalName)
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	view := NewView(filepath.Dir(path))
	defer view.Close()
	write("first, second")
	f, err := view.Open(journalName)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(f); string(text) != "first" || err != nil {
		t.Errorf("read %q, error %v", text, err)
	}
}

func TestViewDoesNotWarnOfAWriteInProgress(t *testing.T) {
	for _, grows := range []bool{false, true} {
		dir := t.TempDir()
		f, err := os.Create(filepath.Join(dir, journalName))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		record := make([]byte, fixedHeaderBytes, fixedHeaderBytes+2)
		record[0], record[1] = formatVersion, flagSnapshotComplete
		records := journal.NewWriter(f)
		w, _ := records.Next()
		w.Write(append(record, 1, 0))
		records.Close()
		f.WriteString("half a record")
		view := NewView(dir)
		defer view.Close()
		if grows {
			f.WriteString(", and the rest")
		}
		var logged strings.Builder
		if _, err := Open(Config{Disk: view, Log: slog.New(slog.NewTextHandler(&logged, nil))}); err != nil || strings.Contains(logged.String(), "last record") == grows {
			t.Errorf("grows %t: error %v, log %q", grows, err, &logged)
		}
	}
}
