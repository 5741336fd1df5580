package daemon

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
	// memberFile records that the node has had a Raft log. It is beside raft/, so that it survives
	// the loss of that directory.
	memberFile = "raft-member"
	// incompleteFile records that the log lacks acknowledged entries. It is inside raft/, so that
	// it is deleted with the log.
	incompleteFile = "incomplete"
)

// openMemberFile reports whether the node has ever had a Raft log. If a log exists without
// memberFile, as after an upgrade or a crash, it creates the file.
func (d *osDataDir) openMemberFile(stored *quorum.Stored) (wasMember bool, err error) {
	if hasLog(stored) {
		return true, d.ensureMemberFile(true)
	}
	return fileExists(filepath.Join(d.path, memberFile))
}

func hasLog(stored *quorum.Stored) bool { return stored.Snapshot != nil || len(stored.Entries) > 0 }

// ensureMemberFile creates memberFile once the node has a log. A stored identity alone does not
// count, because nodes that crash while forming their first cluster must be able to finish.
func (d *osDataDir) ensureMemberFile(hasLog bool) error {
	if d.memberFileWritten.Load() || !hasLog {
		return nil
	}
	err := createSynced(d.path, memberFile)
	d.memberFileWritten.Store(err == nil)
	return err
}

func (d *osDataDir) CheckRaftLog() error {
	switch {
	case !d.memberFileWritten.Load():
		return nil
	case store.IsDeleted(d.path):
		return d.handleDeletedLog()
	case d.raftLog.IsReplaced():
		return d.handleReplacedLog()
	}
	return nil
}

// handleDeletedLog restores memberFile, which may have been deleted with the log. Without it, nodes
// that all lose their logs would restart as a new cluster while their leases still run.
func (d *osDataDir) handleDeletedLog() error {
	deleted := fmt.Errorf("%s was deleted", store.Dir(d.path))
	return errors.Join(deleted, os.MkdirAll(d.path, 0o700), createSynced(d.path, memberFile))
}

// handleReplacedLog keeps the next start from using an old copy. In another directory, as on a disk
// that was mounted late, the log may be sound, so it is left as it is.
func (d *osDataDir) handleReplacedLog() error {
	replaced := fmt.Errorf("%s was replaced or overwritten", store.Dir(d.path))
	if !d.mark.IsLocked() {
		return replaced
	}
	return errors.Join(replaced, d.MarkRaftLogIncomplete())
}

func (d *osDataDir) MarkRaftLogIncomplete() error {
	return createSynced(store.Dir(d.path), incompleteFile)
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

// createSynced creates an empty file unless it exists, and fsyncs the file and its directory.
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
