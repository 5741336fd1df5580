package store

import (
	"errors"
	"os"
	"testing"
)

func TestRestoredSegmentIsNoticed(t *testing.T) {
	for method, restore := range map[string]func(path string, data []byte) error{
		"in place": func(path string, data []byte) error { return os.WriteFile(path, data, 0o600) },
		"by a rename": func(path string, data []byte) error {
			return errors.Join(os.WriteFile(path+".1", data, 0o600), os.Rename(path+".1", path))
		},
	} {
		t.Run(method, func(t *testing.T) {
			f := newFixture(t)
			f.appendEntry(10)
			segments, err := f.store.segmentPaths()
			f.must(err)
			backup, err := os.ReadFile(segments[0])
			f.must(err)
			f.appendEntry(10)
			f.reopen()
			if f.store.IsReplaced() {
				t.Error("an intact log counts as replaced")
			}
			f.must(restore(segments[0], backup))
			if !f.store.IsReplaced() {
				t.Error("the restore was not noticed")
			}
		})
	}
}

func TestWriteIsFoundAcrossSearchBlocks(t *testing.T) {
	f := newFixture(t)
	for size := searchBlockBytes - 300; size < searchBlockBytes; size += 8 {
		f.appendEntry(size) // each fills a segment
	}
}
