package belief

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"holdfast/internal/quorum"
	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

// disk is the state of a node that survives a crash, guarded by world.mu. It holds only what has
// been fsynced.
type disk struct {
	mark         uint64
	clusterID    []byte
	raft         quorum.Stored
	files        map[string]*[]byte
	slowUntil    time.Time
	stalledUntil time.Time // no write completes before then
}

var errCrashed = errors.New("the process has crashed")

// dataDir implements daemon.DataDir and journal.FileSystem for one process.
type dataDir struct {
	*process
	*disk
}

// fsync takes the time of a disk write, and then applies it if the process is still running.
func (d dataDir) fsync(apply func()) error {
	w := d.w
	delay := w.netRand.durationUpTo(10 * ms)
	w.withLock(func() { delay += min(max(time.Until(d.slowUntil), 0), w.netRand.durationUpTo(1500*ms)) })
	w.withLock(func() { delay = max(delay, time.Until(d.stalledUntil)) })
	time.Sleep(delay)
	d.awaitThaw()
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.dead {
		return errCrashed
	}
	apply()
	return nil
}

func (d dataDir) StoreMark(mark uint64) error          { return d.fsync(func() { d.mark = mark }) }
func (d dataDir) SaveRaft(write *quorum.Persist) error { return d.fsync(func() { d.raft.Add(write) }) }
func (d dataDir) SaveRaftClock(replica.Time) error     { return d.fsync(func() {}) }
func (d dataDir) SetJournalAside() (bool, error)       { return false, nil } // the settings never change
func (d dataDir) RefuseRaftLog() error                 { return nil }
func (d dataDir) MarkRaftLogIncomplete() error         { return nil } // the node exits, which fails the history
func (d dataDir) CheckRaftLog() error                  { return nil } // nothing is deleted
func (d dataDir) RaftRoom() replica.DiskRoom           { return replica.DiskRoom{} }
func (d dataDir) Verify(string) error                  { return nil }
func (d dataDir) Close() error                         { return nil }

func (d dataDir) StoreClusterID(record []byte) error {
	return d.fsync(func() { d.clusterID = record })
}

func (d dataDir) ReadClusterID() (record []byte, err error) {
	d.w.withLock(func() { record = d.clusterID })
	return record, nil
}

func (d dataDir) OpenRaftLog(string, *slog.Logger) (cfg quorum.Config, now replica.Time, err error) {
	d.w.withLock(func() {
		cfg.Stored = d.raft
		cfg.Stored.Entries = slices.Clone(d.raft.Entries)
	})
	if d.w.on("small-chunks") {
		cfg.CheckpointBytes = 8 << 10
	}
	return cfg, quorum.ClockStart.Add(time.Duration(d.rank)*time.Hour + d.w.now()), nil
}

func (d dataDir) OpenJournal(cfg journal.Config) (*journal.Log, error) {
	cfg.Disk, cfg.Clock = d, journal.VirtualClock(func() time.Duration { return time.Hour + d.w.now() })
	return journal.Open(cfg)
}

func (d dataDir) Open(name string) (io.ReadCloser, error) {
	d.w.mu.Lock()
	defer d.w.mu.Unlock()
	if d.files[name] == nil {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(*d.files[name])), nil
}

func (d dataDir) Create(name string) (journal.File, error) {
	f := &file{dir: d, synced: new([]byte)}
	return f, d.fsync(func() { d.files[name] = f.synced })
}

func (d dataDir) Remove(name string) error { return d.fsync(func() { delete(d.files, name) }) }

func (d dataDir) Rename(from, to string) error {
	return d.fsync(func() {
		d.files[to] = d.files[from]
		delete(d.files, from)
	})
}

type file struct {
	bytes.Buffer // what has not been fsynced
	dir          dataDir
	synced       *[]byte
}

func (f *file) Trim() error  { return nil }
func (f *file) Close() error { return nil }

func (f *file) Sync() error {
	return f.dir.fsync(func() { *f.synced = append(*f.synced, f.Next(f.Len())...) })
}
