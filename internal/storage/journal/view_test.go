package journal

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestViewKeepsItsFileThroughACompaction(t *testing.T) {
	path := filepath.Join(t.TempDir(), journalName)
	replace := func(text string) {
		if err := errors.Join(os.WriteFile(path+".1", []byte(text), 0o600), os.Rename(path+".1", path)); err != nil {
			t.Fatal(err)
		}
	}
	replace("first")
	view := NewView(filepath.Dir(path))
	defer view.Close()
	replace("second")
	f, err := view.Open(journalName)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(f); string(text) != "first" || err != nil {
		t.Errorf("read %q, error %v", text, err)
	}
}

// changingFS shows the next version of the journal to each pass, and then stays at the last.
type changingFS struct {
	FileSystem
	versions [][]byte
}

type changingView struct{ changingFS }

func (*changingView) besideNode() {}

func (c *changingFS) Open(string) (io.ReadCloser, error) {
	data := c.versions[0]
	if len(c.versions) > 1 {
		c.versions = c.versions[1:]
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

// A running node writes between the passes of a check, and within them.
func TestWritesDuringACheckAreNoDamage(t *testing.T) {
	whole := frameRecords(rawRecord(1, 1), rawRecord(2, 1), rawRecord(3, 1), rawRecord(4, 1))
	size := len(whole) / 4
	upTo := func(end int) []byte { return withZeros(whole[:end]) }
	overtaken := upTo(4 * size)
	clear(overtaken[size : 2*size])
	damaged := func(data []byte) []byte { return withBitFlipped(data, size+10) }
	for name, c := range map[string]struct {
		versions [][]byte
		want     error
	}{
		"records between the passes": {[][]byte{upTo(size), upTo(4 * size)}, nil},
		"records within a pass":      {[][]byte{overtaken, upTo(4 * size)}, nil},
		"half a record":              {[][]byte{upTo(size + 20), upTo(size + 20), upTo(2 * size)}, nil},
		"a file without zeros":       {[][]byte{whole[:size+20], whole}, nil},
		"damage as well":             {[][]byte{damaged(upTo(3 * size)), damaged(upTo(4 * size))}, errMissingRecord},
	} {
		var logged strings.Builder
		_, err := Open(Config{Disk: &changingView{changingFS{versions: slices.Clone(c.versions)}}, Log: slog.New(slog.NewTextHandler(&logged, nil))})
		if !errors.Is(err, c.want) || logged.Len() > 0 {
			t.Errorf("%s: error %v, log %q", name, err, &logged)
		}
	}
	// Nobody writes during a start, so there a read that differs must not cost the later records.
	if _, err := Open(testConfig(&changingFS{versions: [][]byte{overtaken, upTo(4 * size)}})); !errors.Is(err, errMissingRecord) {
		t.Errorf("at a start: error %v", err)
	}
}

func TestViewBesideAWriter(t *testing.T) {
	dir := t.TempDir()
	w, o := startOnDisk(t, dir)
	defer w.close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 300 {
			o.set(1, i)
			w.step()
		}
	}()
	for {
		view := NewView(dir)
		if _, err := Open(testConfig(view)); err != nil {
			t.Error(err)
		}
		view.Close()
		select {
		case <-done:
			return
		default:
		}
	}
}
