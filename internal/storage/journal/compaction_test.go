package journal

import "testing"

func TestCompactionFollowsTheFreeSpace(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		snapshot, growth, free int64
		want                   bool
	}{
		"a large disk":                      {mib, 60 * mib, 1 << 40, false},
		"a large disk, after enough growth": {mib, 65 * mib, 1 << 40, true},
		"room for two more files":           {mib, 3 * mib, 8 * mib, false},
		"less room":                         {mib, 3 * mib, 7 * mib, true},
		"growth below the snapshot's size":  {8 * mib, mib, 10 * mib, true},
		"too little growth to gain from it": {8 * mib, mib / 2, 10 * mib, false},
		"no room for the snapshot":          {8 * mib, 2 * mib, 7 * mib, false},
	} {
		looks := 0
		cfg := Config{minGrowthBytes: defaultMinGrowthBytes, freeBytes: func() int64 { looks++; return c.free }}
		w := &writer{Log: &Log{cfg: cfg}, currentFile: &outputFile{snapshotBytes: c.snapshot, writtenBytes: c.snapshot + c.growth}}
		if got := w.needsCompaction(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		w.currentFile.writtenBytes += 100
		w.needsCompaction()
		if looks > 1 {
			t.Errorf("%s: every write costs a look at the free space", name)
		}
	}
}
