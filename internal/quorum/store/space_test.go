package store

import (
	"testing"

	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

func TestRoom(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		atStart, now int64 // usable bytes, of a disk that was empty at the start
		want         replica.DiskRoom
	}{
		"a large disk":             {1072 * mib, 1072 * mib, replica.DiskRoom{StateBytes: 256 * mib}},
		"a small disk":             {16 * mib, 16 * mib, replica.DiskRoom{StateBytes: 13 * mib / 4}},
		"only two segments remain": {256 * mib, 32 * mib, replica.DiskRoom{StateBytes: mib / 2, Crowded: true}},
		"a twentieth remains":      {2240 * mib, 112 * mib, replica.DiskRoom{StateBytes: 16 * mib, Crowded: true}},
	} {
		if got := roomOf(journal.Space{Total: c.atStart, Own: c.now}, segmentBytes(c.atStart)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
