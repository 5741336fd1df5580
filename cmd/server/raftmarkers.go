package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/internal/quorum"
	"holdfast/internal/quorum/store"
)

// Two empty files record what a node knows about its Raft log, for its next start.
const (
	// memberFile says that the node has had a log. It is beside raft/, to outlive it.
	memberFile = "raft-member"
	// incompleteFile says that the log lacks acknowledged entries. It is in raft/, to go with it.
	incompleteFile = "incomplete"
)

// openMemberFile reports whether the node has ever had a log. It creates the file
// for a log without one, which an earlier release or a crash leaves behind.
func (d *daemon) openMemberFile(stored *quorum.Stored) (wasMember bool, err error) {
	if stored.Snapshot != nil || len(stored.Entries) > 0 {
		return true, d.markMember(true)
	}
	wasMember, err = fileExists(filepath.Join(string(d.cfg.DataDir), memberFile))
	if wasMember {
		d.log.Warn("this node has lost its Raft log: "+quorum.LostLogAdvice, "event", "raft-log", "data_dir", string(d.cfg.DataDir))
	}
	return wasMember, err
}

// markMember creates memberFile once the node has a log. An identity alone does not
// count: nodes that crash while they form their first cluster must be able to finish.
func (d *daemon) markMember(hasLog bool) error {
	if d.raftMember || !hasLog {
		return nil
	}
	err := createSynced(string(d.cfg.DataDir), memberFile)
	d.raftMember = err == nil
	return err
}

// markIncompleteLog creates incompleteFile if that is why the node failed.
func markIncompleteLog(dataDir string, cause error) error {
	if !errors.Is(cause, quorum.ErrIncompleteLog) {
		return nil
	}
	return createSynced(store.Dir(dataDir), incompleteFile)
}

// refuseIncompleteLog keeps a node from voting with a log that it knows to be incomplete.
func refuseIncompleteLog(dataDir string) error {
	path := filepath.Join(store.Dir(dataDir), incompleteFile)
	found, err := fileExists(path)
	if found {
		return fmt.Errorf("%s records that the Raft log lacks entries that this node has acknowledged: %w", path, quorum.ErrIncompleteLog)
	}
	return err
}

func fileExists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// createSynced makes sure that a file exists, even after a power failure.
func createSynced(dir, name string) error {
	if err := openAndSync(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE); err != nil {
		return err
	}
	return openAndSync(dir, os.O_RDONLY)
}

func openAndSync(path string, flag int) error {
	f, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
