package daemon

import (
	"context"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/raftnode"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
	"holdfast/internal/storage/journal"
)

// openStorage opens the Raft log or the journal, depending on the cluster mode, and adds it to cfg.
func (d *Daemon) openStorage(cfg *node.Config) error {
	switch {
	case d.dataDir == nil:
		return nil
	case d.cfg.Raft():
		return d.openRaft(cfg)
	}
	if err := d.dataDir.RefuseRaftLog(); err != nil {
		return err
	}
	return d.openJournal(cfg)
}

func (d *Daemon) openRaft(cfg *node.Config) error {
	raft, now, err := d.dataDir.OpenRaftLog(cfg.Name, d.rootLogger.Component("raft"))
	if err != nil {
		return err
	}
	if raft.WasMember && !hasLog(&raft.Stored) {
		d.log.Warn("this node has lost its Raft log: "+quorum.LostLogAdvice, "event", "raft-log", "data_dir", string(d.cfg.DataDir))
	}
	old, err := d.dataDir.OpenJournal(journal.Config{Log: d.rootLogger.Component("journal")})
	if err != nil {
		return err
	}
	err = old.Replay(func(_ replica.Time, at replica.Position, _ []byte) error {
		raft.Journal = at
		return nil
	})
	journalNow := old.Now()
	cfg.Clock = node.SystemClock(locks.Time(now))
	d.raftClock = cfg.Clock
	cfg.Cluster.Raft, d.raftWrites = raftnode.New(raft)
	cfg.Cluster.Raft.Import = clockAdjustedJournal{old, now - journalNow}
	return err
}

// saveRaft writes to the Raft log. A complete checkpoint supersedes the journal of priority mode.
func (d *Daemon) saveRaft(write *quorum.Persist) error {
	if err := d.dataDir.SaveRaft(write); err != nil || write.Checkpoint == nil {
		return err
	}
	found, err := d.dataDir.SetJournalAside()
	if found {
		d.log.Info("migrated to Raft mode: the journal was renamed to journal.old", "event", "journal")
	}
	return err
}

// saveRaftClock ignores an error, which can only lengthen a lease. The token mark reports a failing disk.
func (d *Daemon) saveRaftClock() { _ = d.dataDir.SaveRaftClock(replica.Time(d.raftClock.Now())) }

// raftLogCheckInterval is how often the node checks that its Raft log has not been deleted or replaced.
const raftLogCheckInterval = time.Second

// watchRaftLog returns an error once the Raft log has been deleted or replaced, or nil when ctx ends. Writes
// to such a log succeed, but are not durable. It checks once more at the end, however the node stops.
func (d *Daemon) watchRaftLog(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
		case <-time.After(raftLogCheckInterval):
		}
		err := d.dataDir.CheckRaftLog()
		if err != nil { // nobody reads the result once the node is stopping
			d.log.Error("the Raft log is gone", "event", "raft-log", "err", err)
		}
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// clockAdjustedJournal replays a journal with its timestamps converted to the Raft log's clock.
type clockAdjustedJournal struct {
	log         *journal.Log
	clockOffset replica.Time
}

func (j clockAdjustedJournal) Replay(each func(replica.Time, replica.Position, []byte) error) error {
	return j.log.Replay(func(now replica.Time, at replica.Position, entry []byte) error {
		return each(max(now+j.clockOffset, 1), at, entry)
	})
}
