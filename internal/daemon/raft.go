package daemon

import (
	"fmt"

	"holdfast/internal/journal"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/raftnode"
	"holdfast/internal/quorum"
	"holdfast/internal/quorum/store"
	"holdfast/internal/replica"
)

// openStorage opens the Raft log or the journal, depending on the cluster mode, and adds it to cfg.
func (d *Daemon) openStorage(cfg *node.Config) error {
	if d.cfg.Raft() {
		return d.openRaft(cfg)
	}
	if err := refuseRaftLog(string(d.cfg.DataDir)); err != nil {
		return err
	}
	return d.openJournal(cfg)
}

// refuseRaftLog returns an error if dataDir has a Raft log. It keeps a Raft member that has lost
// its mode setting from serving alone.
func refuseRaftLog(dataDir string) error {
	if dataDir == "" || !store.Exists(dataDir) {
		return nil
	}
	return fmt.Errorf("%s holds a Raft log: set HOLDFAST_CLUSTER_MODE=raft; to leave Raft mode, stop every node, "+
		"wait until the longest lease has expired, and delete that directory and %s beside it", store.Dir(dataDir), memberFile)
}

func (d *Daemon) openRaft(cfg *node.Config) (err error) {
	dir := string(d.cfg.DataDir)
	if err := refuseIncompleteLog(dir); err != nil {
		return err
	}
	var raft quorum.Config
	if d.raftLog, raft.Stored, err = store.Open(dir, cfg.Name, d.rootLogger.Component("raft")); err != nil {
		return err
	}
	if raft.WasMember, err = d.openMemberFile(&raft.Stored); err != nil {
		return err
	}
	old, err := journal.Open(journal.Config{Dir: dir, Log: d.rootLogger.Component("journal")})
	if err != nil {
		return err
	}
	err = old.Replay(func(_ replica.Time, at replica.Position, _ []byte) error {
		raft.Journal = at
		return nil
	})
	journalNow, now := old.Now(), d.raftLog.Now()
	cfg.Clock = node.SystemClock(locks.Time(now))
	cfg.Cluster.Raft, d.raftWrites = raftnode.New(raft)
	cfg.Cluster.Raft.Import = clockAdjustedJournal{old, now - journalNow}
	return err
}

// saveRaft writes to the Raft log. A complete checkpoint supersedes the journal of priority mode.
func (d *Daemon) saveRaft(write *quorum.Persist) error {
	if err := d.raftLog.Save(write); err != nil {
		return err
	}
	if err := d.ensureMemberFile(write.Snapshot != nil || len(write.Entries) > 0); err != nil || write.Checkpoint == nil {
		return err
	}
	found, err := journal.SetAside(string(d.cfg.DataDir))
	if found {
		d.log.Info("migrated to Raft mode: the journal was renamed to journal.old", "event", "journal")
	}
	return err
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
