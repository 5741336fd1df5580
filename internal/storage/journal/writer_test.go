package journal

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

var rewrite = flag.Bool("rewrite", false, "update the transcripts in testdata")

const (
	interval       = 100 * time.Millisecond
	compactingSize = 500 // an entry above testConfig's minGrowthBytes
)

type scenario struct {
	name     string
	interval time.Duration
	run      func(s *transcript)
}

// checkTranscripts compares what the journal does in the scenarios with a file in testdata.
func checkTranscripts(t *testing.T, file string, scenarios ...scenario) {
	var got []string
	for _, sc := range scenarios {
		synctest.Test(t, func(t *testing.T) {
			s := newTranscript(t, sc.interval)
			sc.run(s)
			got = append(got, "# "+sc.name+"\n"+s.finish())
		})
	}
	path := filepath.Join("testdata", file)
	if *rewrite {
		if err := os.WriteFile(path, []byte(strings.Join(got, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	want := strings.Split(string(text), "\n\n")
	if err != nil || len(want) != len(got) {
		t.Fatalf("%s has %d of %d scenarios: %v", path, len(want), len(got), err)
	}
	for i := range got {
		if strings.TrimSpace(got[i]) != strings.TrimSpace(want[i]) {
			t.Errorf("got\n%s\nwant\n%s", got[i], want[i])
		}
	}
}

// forEachFailure returns a scenario for each set of calls that fail.
func forEachFailure(situation string, failures [][]string, run func(s *transcript, fail func())) (all []scenario) {
	for _, calls := range failures {
		all = append(all, scenario{situation + ", with an error in " + strings.Join(calls, " and "), 0, func(s *transcript) {
			run(s, func() {
				for _, call := range calls {
					s.fail(call)
				}
			})
		}})
	}
	return all
}

func TestWritingInOrder(t *testing.T) {
	checkTranscripts(t, "writing.txt",
		scenario{"An entry is durable after its sync, and a stop seals the file", 0, func(s *transcript) {
			s.block("sync", time.Millisecond)
			s.start()
			s.wait(time.Second)
			s.block("sync", time.Second)
			s.append(10)
			s.append(10)
			s.append(10) // shares a sync with the previous one
			s.wait(2 * time.Hour)
		}},
		scenario{"An entry that arrives during the rename of the first file does not wait for another", 0, func(s *transcript) {
			s.on("rename", func() error { s.add(10); return nil })
			s.start()
			s.wait(time.Second)
		}},
		scenario{"The Owner is asked until it has a state, and entries do not hasten that", 0, func(s *transcript) {
			s.incomplete = true
			s.start()
			s.append(10)
			s.wait(250 * time.Millisecond)
			s.change(func() { s.incomplete = false })
			s.wait(time.Second)
		}},
		scenario{"A stop before the start still writes the first file", 0, func(s *transcript) {
			s.chunkBytes = []int{10, 10, 10}
			s.runStopped()
		}},
		scenario{"A long snapshot is synced in steps", 0, func(s *transcript) {
			s.chunkBytes = []int{syncStepBytes / 2, syncStepBytes / 2, 10, 10, 10}
			s.start()
		}},
		scenario{"With an interval, entries wait for it, but not at a stop", interval, func(s *transcript) {
			s.startQuietly()
			s.append(10)
			s.wait(interval / 2)
			s.append(10)
			s.wait(time.Second)
			s.append(10)
		}},
		scenario{"A replaced state gets a new file", 0, func(s *transcript) {
			s.startQuietly()
			s.on("capture first=false", func() error { s.call("> invalidate"); s.log.Invalidate(); return nil })
			s.call("> invalidate")
			s.log.Invalidate()
			s.wait(time.Second)
		}},
	)
}

// runStopped runs the journal with a context that has ended.
func (s *transcript) runStopped() {
	ctx, cancel := context.WithCancel(s.t.Context())
	cancel()
	s.log.Run(ctx, s)
	s.stop = func() {}
}

func TestCompaction(t *testing.T) {
	checkTranscripts(t, "compaction.txt", append([]scenario{
		{"Entries during a compaction go to both files", 0, func(s *transcript) {
			s.startQuietly()
			s.on("create", func() error { s.add(10); return nil })
			s.on("rename", func() error { s.add(10); return nil })
			s.append(compactingSize)
		}},
		{"A file is compacted only when its entries exceed its snapshot", 0, func(s *transcript) {
			s.chunkBytes = []int{3 * compactingSize}
			s.startQuietly()
			s.append(2 * compactingSize)
			s.append(2 * compactingSize)
		}},
		{"A compaction syncs the current file at most once per interval", interval, func(s *transcript) {
			s.chunkBytes = []int{10, 10, 10, 10}
			s.startQuietly()
			for range 3 {
				s.on("write #2", func() error { s.add(10); time.Sleep(interval * 6 / 10); return nil })
			}
			s.append(compactingSize)
			s.wait(time.Second)
		}},
		{"A stop abandons a compaction", 0, func(s *transcript) {
			s.chunkBytes = []int{10, 10, 10, 10}
			s.startQuietly()
			s.block("write #2", time.Second)
			s.append(compactingSize)
		}},
		{"A snapshot that outruns the disk is abandoned", 0, func(s *transcript) {
			s.startQuietly()
			s.change(func() { s.chunkBytes = []int{maxPendingBytes + 1, 10} })
			s.append(compactingSize)
		}},
	}, forEachFailure("A compaction", [][]string{{"create"}, {"write #2"}, {"sync #2"}, {"rename"}, {"sync #2", "remove"}}, func(s *transcript, fail func()) {
		s.startQuietly()
		fail()
		s.append(compactingSize)
		s.wait(59 * time.Second)
		s.append(10)
		s.wait(time.Second)
		s.append(10)
	})...)...)
}

func TestFailuresAndRecovery(t *testing.T) {
	scenarios := forEachFailure("The first file", [][]string{{"create"}, {"write"}, {"sync"}, {"rename"}, {"write", "remove"}}, func(s *transcript, fail func()) {
		fail()
		s.start()
		s.wait(2 * time.Second)
	})
	scenarios = append(scenarios, forEachFailure("An entry that spans blocks", [][]string{{"write"}, {"sync"}}, func(s *transcript, fail func()) {
		s.startQuietly()
		fail()
		s.append(blockBytes)
		s.append(10)
		s.wait(2 * time.Second)
	})...)
	scenarios = append(scenarios, forEachFailure("A stop", [][]string{{"write"}}, func(s *transcript, fail func()) {
		s.startQuietly()
		fail()
	})...)
	checkTranscripts(t, "failures.txt", append(scenarios,
		scenario{"A stop does not wait for a disk that fails", 0, func(s *transcript) {
			s.startQuietly()
			s.fail("write")
			s.append(10)
			s.block("write #2", time.Second)
			s.change(func() { s.chunkBytes = []int{10, 10, 10, 10} })
			s.wait(retryDelay)
		}},
		scenario{"A lasting failure is logged once a minute, and a new one at once", interval, func(s *transcript) {
			for range 3 {
				s.on("create", func() error { time.Sleep(40 * time.Second); return syscall.ENOSPC })
			}
			s.start()
			s.wait(125 * time.Second)
			s.fail("sync")
			s.append(10)
			s.wait(interval)
		}},
		scenario{"Entries that outrun the disk are replaced by a snapshot", 0, func(s *transcript) {
			s.startQuietly()
			s.append(maxPendingBytes + 1)
			s.wait(2 * time.Second)
		}},
		scenario{"A stalled write is a failure until it returns", 0, func(s *transcript) {
			s.startQuietly()
			s.block("sync", 2*defaultStallTimeout)
			s.append(10)
			s.wait(time.Minute)
		}},
		scenario{"The end of a stall does not end an earlier failure", 0, func(s *transcript) {
			s.fail("create")
			s.block("write", 2*defaultStallTimeout)
			s.start()
			s.wait(time.Minute)
		}},
	)...)
}

// A batch's buffer is used again, unless it is very large.
func TestBuffersAreReused(t *testing.T) {
	for size, want := range map[int]bool{100: true, maxRetainedBytes + 1: false} {
		o := newFakeOwner(mustOpen(t, newMemoryFS()))
		w := &writer{Log: o.log, owner: o}
		for w.step() {
		}
		var first [3]*byte
		for i := range first {
			o.log.Append(1, replica.Position{}, nil, make([]byte, size))
			first[i] = &o.log.currentBatch.buf[0]
			w.flushCurrent()
		}
		if reused := first[0] == first[2]; reused != want {
			t.Errorf("%d bytes: reused %v", size, reused)
		}
	}
}
