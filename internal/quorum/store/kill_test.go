//go:build linux && (amd64 || arm64)

package store

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"syscall"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/quorum"
	"holdfast/internal/test/filetrace"
	"holdfast/internal/test/harness"
)

// everyKindOfWrite returns a log's life. Snapshots and checkpoints each delete segments, and each
// kind of write starts a segment. nil stands for a restart.
func everyKindOfWrite() []*quorum.Persist {
	full := int(wal.SegmentSizeBytes)
	entries := func(first, term uint64, sizes ...int) (all []*pb.Entry) {
		for i, size := range sizes {
			all = append(all, singleEntry(first+uint64(i), term, size)...)
		}
		return all
	}
	return []*quorum.Persist{
		{Identity: quorum.Identity{Cluster: 0x1122334455667788, Member: 9}},
		{State: hardState(1, 0)}, // a vote
		{Entries: entries(1, 1, 10, full), State: hardState(1, 0)},
		{Entries: entries(3, 1, 11, 12), State: hardState(1, 1)},
		{State: hardState(1, 2)},                             // only a commit index
		{Entries: entries(4, 2, 13), State: hardState(2, 2)}, // replaces an entry
		{Entries: entries(5, 2, full), State: hardState(2, 4)},
		{State: hardState(2, 5)},
		{Snapshot: snapshotAt(10), State: hardState(2, 10)}, // in the same term, so the library does not sync
		nil,
		{Entries: entries(11, 2, full), State: hardState(2, 10)},
		{Entries: entries(12, 2, 14), State: hardState(2, 11)},
		{Entries: entries(13, 2, 15), State: hardState(2, 12)},
		{Entries: entries(14, 2, 16), State: hardState(2, 14), Checkpoint: snapshotAt(14)},
		{Entries: entries(15, 2, full), State: hardState(2, 14)},
		{Entries: entries(16, 2, 22), State: hardState(2, 14)},
		{Entries: entries(17, 2, full), State: hardState(2, 14)},
		{Snapshot: snapshotAt(20), Entries: entries(21, 3, 17, 18), State: hardState(3, 21)},
		{Entries: entries(23, 3, full), State: hardState(3, 21)},
		nil,
		{State: hardState(3, 23), Checkpoint: snapshotAt(23)},
		{Entries: entries(24, 3, 19, 20, full), State: hardState(3, 23)},
		{State: hardState(4, 23)},
		{Snapshot: snapshotAt(25), State: hardState(5, 25)}, // replaces a longer log
		{Entries: entries(26, 5, 21), State: hardState(5, 25)},
	}
}

// statesDuring applies p to model, and describes each state in which a crash may leave the log
// meanwhile: the parts of a write take effect in order.
func statesDuring(model *quorum.Stored, p *quorum.Persist) (states []string) {
	add := func(part quorum.Persist) {
		model.Entries = slices.Clone(model.Entries)
		model.Add(&part)
		states = append(states, describeStored(*model))
	}
	add(quorum.Persist{State: model.State})
	if p == nil {
		return states
	}
	add(quorum.Persist{Identity: p.Identity, State: model.State})
	if p.Snapshot != nil {
		add(quorum.Persist{Snapshot: p.Snapshot, State: hardState(p.State.GetTerm(), p.Snapshot.GetIndex())})
	}
	for _, e := range p.Entries {
		add(quorum.Persist{Entries: []*pb.Entry{e}, State: model.State})
	}
	add(quorum.Persist{State: p.State})
	add(quorum.Persist{State: p.State, Checkpoint: p.Checkpoint})
	return states
}

// crashCase is what a crash has left, and the states that may be read from it.
type crashCase struct {
	story   string
	left    filetrace.Image
	allowed []string
}

// crashRecorder collects the distinct crashes of traced code.
type crashRecorder struct {
	t     *testing.T
	cases []crashCase
	seen  map[[sha256.Size]byte]bool
}

// record adds the crashes that can happen at this moment.
func (r *crashRecorder) record(disk *filetrace.Disk, when string, allowed []string) {
	for _, crash := range disk.Crashes() {
		if id := sha256.Sum256(fmt.Append(nil, crash.Left, allowed)); !r.seen[id] {
			r.seen[id] = true
			r.cases = append(r.cases, crashCase{crash.Cause + " " + when, crash.Left, allowed})
		}
	}
}

// trace runs code, and adds the crashes before each of its file operations, which it returns.
func (r *crashRecorder) trace(dir string, disk *filetrace.Disk, step string, allowed []string, code func()) (ops []filetrace.Op) {
	filetrace.Run(r.t, dir, func(op filetrace.Op) syscall.Errno {
		r.record(disk, fmt.Sprintf("before %q of %s", op, step), allowed)
		disk.Apply(op)
		ops = append(ops, op)
		return 0
	}, code)
	return ops
}

// perform does one step of everyKindOfWrite.
func (f *fixture) perform(p *quorum.Persist) (err error) {
	if p != nil {
		return f.store.Save(p)
	}
	if err = f.store.Close(); err == nil {
		f.store, _, err = Open(f.dir, "n1", slog.New(slog.DiscardHandler))
	}
	return err
}

// After a kill or a power failure at any file operation, the log has every write that Save has
// reported, and works. The same holds if the recovery is interrupted in turn.
func TestCrashAtEveryFileOperation(t *testing.T) {
	harness.Slow(t)
	f := &fixture{T: t, dir: t.TempDir()}
	f.reopen()
	defer f.close()
	disk := filetrace.NewDisk(t, f.dir)
	defer disk.Close()
	first := &crashRecorder{t: t, seen: map[[sha256.Size]byte]bool{}}
	for i, p := range everyKindOfWrite() {
		step, states := fmt.Sprint("step ", i), statesDuring(&f.model, p)
		ops := first.trace(f.dir, disk, step, states, func() { f.must(f.perform(p)) })
		if t.Failed() {
			return
		}
		first.record(disk, "after "+step, states[len(states)-1:])
		deletes := slices.ContainsFunc(ops, func(op filetrace.Op) bool { return op.Name == "remove" })
		if p != nil && (p.Snapshot != nil || p.Checkpoint != nil) && !deletes {
			t.Fatalf("%s deletes no segment", step)
		}
	}

	second := &crashRecorder{t: t, seen: first.seen}
	filetrace.WithoutSyncs(t, func() {
		for _, c := range first.cases {
			recoverFrom(t, c, second)
		}
		for _, c := range second.cases {
			recoverFrom(t, c, nil)
		}
	})
	t.Logf("%d crashes, and %d more during recovery", len(first.cases), len(second.cases))
}

// recoverFrom opens what a crash has left. If next is set, it adds the crashes during the recovery to
// it, and then uses the log.
func recoverFrom(t *testing.T, c crashCase, next *crashRecorder) {
	f := &fixture{T: t, dir: t.TempDir()}
	defer os.RemoveAll(f.dir)
	defer func() {
		if f.close(); t.Failed() {
			t.Fatal("that followed ", c.story)
		}
	}()
	c.left.Restore(t, f.dir)
	f.must(checkLog(f.dir, "n1"))
	disk := filetrace.NewDisk(t, f.dir)
	defer disk.Close()
	var err error
	if open := func() { f.model, err = f.open() }; next == nil {
		open()
	} else {
		next.trace(f.dir, disk, "the recovery from "+c.story, c.allowed, open)
	}
	got := describeStored(f.model)
	if f.must(err); !slices.Contains(c.allowed, got) {
		t.Fatalf("read %q; want one of %q", got, c.allowed)
	}
	if next != nil {
		next.record(disk, "after the recovery from "+c.story, []string{got})
		f.continueLog()
	}
}

// continueLog starts a segment, which may reuse a temporary file that a crash has left. It
// commits nothing, because a snapshot that the crash has interrupted counts once it is committed.
func (f *fixture) continueLog() {
	if f.model.Identity == (quorum.Identity{}) {
		f.save(quorum.Persist{Identity: quorum.Identity{Cluster: 1, Member: 2}})
	}
	for _, size := range []int{int(wal.SegmentSizeBytes), 1} {
		f.save(quorum.Persist{Entries: singleEntry(f.lastIndex()+1, 9, size), State: hardState(9, f.model.State.GetCommit())})
	}
	f.reopen()
}
