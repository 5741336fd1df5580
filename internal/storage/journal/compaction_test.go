package journal

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// sizedOwner only has a size.
type sizedOwner struct {
	Owner
	bytes int64
}

func (o sizedOwner) StateBytes() int64 { return o.bytes }

func TestCompactionFollowsTheFreeSpace(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		snapshot, growth, state, free int64
		want                          bool
	}{
		"a large disk":                      {mib, 60 * mib, mib, 1 << 40, false},
		"a large disk, after enough growth": {mib, 65 * mib, mib, 1 << 40, true},
		"room for two more files":           {mib, 3 * mib, mib, 8 * mib, false},
		"less room":                         {mib, 3 * mib, mib, 7 * mib, true},
		"growth below the snapshot's size":  {8 * mib, mib, 8 * mib, 10 * mib, true},
		"too little growth to gain from it": {8 * mib, mib / 2, 8 * mib, 10 * mib, false},
		"growth that is all new state":      {mib, 3 * mib, 4 * mib, 7 * mib, false},
		"no room for the snapshot":          {8 * mib, 2 * mib, 8 * mib, 7 * mib, false},
		"no room, after enough growth":      {8 * mib, 65 * mib, 8 * mib, 7 * mib, false},
		"room since the state has shrunk":   {8 * mib, mib / 2, mib, 7 * mib, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			looks := 0
			cfg := Config{minGrowthBytes: defaultMinGrowthBytes, freeBytes: func() int64 { looks++; return c.free }}
			const excess = 2 // of the Owner's estimate
			w := &writer{Log: &Log{cfg: cfg}, owner: sizedOwner{bytes: excess * c.state}}
			w.currentFile = &outputFile{snapshotBytes: c.snapshot, stateAtSnapshot: excess * c.snapshot, writtenBytes: c.snapshot + c.growth}
			if got := w.needsCompaction(); got != c.want {
				t.Errorf("%s: got %v", name, got)
			}
			w.needsCompaction()
			if looks > 1 {
				t.Errorf("%s: every write costs a look at the free space", name)
			}
		})
	}
}

const smallDiskBytes = 1 << 20

// startOnSmallDisk returns a writer that has finished its first file, for a state of about that size.
func startOnSmallDisk(t *testing.T, stateBytes int64) (*writer, *fakeOwner, *memoryFS) {
	m := newMemoryFS()
	m.freeBytes = smallDiskBytes
	o := newFakeOwner(mustOpen(t, m))
	o.padding = stateBytes / numStateKeys
	o.log.cfg.minGrowthBytes, o.log.cfg.freeBytes = defaultMinGrowthBytes, func() int64 { return int64(m.freeBytes) }
	w := &writer{Log: o.log, owner: o}
	finishFile(w)
	return w, o, m
}

// appendBytes makes a change whose entries have about that size.
func (o *fakeOwner) appendBytes(n int) {
	o.log.Append(o.now, o.position, nil, make([]byte, n))
	o.set(1, int(o.position.Seq))
}

// Each step gets a batch, also during a compaction. The largest ones would fill the disk at once.
func TestNoTrafficFillsTheDisk(t *testing.T) {
	for _, batchBytes := range []int{5_000, 50_000, 300_000, 2 * smallDiskBytes} {
		w, o, m := startOnSmallDisk(t, smallDiskBytes/3)
		for range 30 {
			if w.currentFile != nil { // otherwise the clients wait
				o.appendBytes(batchBytes)
			}
			w.step()
		}
		finishFile(w)
		if _, at := replayState(t, mustOpen(t, m)); at != o.position || o.durable != at || len(o.failures) > 0 {
			t.Errorf("batches of %d bytes: at %v, the journal has %v, and %v is durable; failures: %v", batchBytes, o.position, at, o.durable, o.failures)
		}
	}
}

// The Owner learns of its room only now and then, so a small state may return to its limit at any time.
func TestSecondPeakFindsRoom(t *testing.T) {
	for batches := range 10 {
		w, o, _ := startOnSmallDisk(t, 0)
		for range batches {
			w.retryAt = time.Now().Add(time.Hour) // as after a failed compaction
			o.appendBytes(100_000)
			finishFile(w)
		}
		o.padding = smallDiskBytes / 3 / numStateKeys
		o.appendBytes(smallDiskBytes / 3)
		if finishFile(w); o.durable != o.position || len(o.failures) > 0 {
			t.Errorf("after %d batches: %v", batches, o.failures)
		}
	}
}

// An extension needs no second copy.
func TestConstantStateUsesTheLastSpace(t *testing.T) {
	w, o, m := startOnSmallDisk(t, 300_000)
	m.freeBytes = 100_000
	for m.freeBytes > 2000 {
		o.appendBytes(1000)
		if w.step(); o.durable != o.position {
			t.Fatalf("with %d free bytes: %v", m.freeBytes, o.failures)
		}
	}
}

// That is the state of a standby whose limit the active node ignores.
func TestJournalRecoversFromAStateThatOutgrewTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, o, _ := startOnSmallDisk(t, 0)
		for o.StateBytes() < 2*smallDiskBytes {
			o.padding += 1000
			o.appendBytes(1000 * numStateKeys)
			finishFile(w)
		}
		o.padding = smallDiskBytes / 4 / numStateKeys
		time.Sleep(retryDelay)
		finishFile(w)
		if len(o.failures) != 2 || !errors.Is(o.failures[0], errNoRoom) || o.failures[1] != nil || o.durable != o.position {
			t.Errorf("reported %v, want a failure and its end", o.failures)
		}
	})
}

func TestMaxStateBytes(t *testing.T) {
	for name, c := range map[string]struct{ usable, records, state, want int64 }{
		"an empty disk":                 {1000, 0, 0, 400},
		"at the limit":                  {1000, 450, 400, 400},
		"a journal that is mostly dead": {1000, 900, 20, 60},
		"no room for a second copy":     {500, 300, 300, 200},
	} {
		if got := maxStateBytes(c.usable, c.records, c.state); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestCrowdedDisk(t *testing.T) {
	for name, c := range map[string]struct {
		free, records, state int64
		want                 bool
	}{
		"at the limit":                        {550, 450, 400, false},
		"slightly beyond it":                  {520, 480, 440, false},
		"a journal that is mostly dead":       {100, 900, 20, false},
		"other files take nine tenths":        {80, 10, 5, true},
		"they take all beside a dead journal": {0, 400, 20, true},
	} {
		room := Space{Total: 1000, Free: c.free, Own: c.records}.journalRoom(c.records, c.state)
		if room.Crowded != c.want {
			t.Errorf("%s: got %+v, want Crowded = %v", name, room, c.want)
		}
	}
}
