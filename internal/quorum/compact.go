package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// compactLog drops the entries up to cut from memory. A leader keeps those since the previous
// checkpoint that a live follower still needs. A distant one is always a round trip behind the
// commits, and would otherwise have to rebuild its table at every checkpoint.
func (e *Engine) compactLog(cut uint64) {
	previous := e.checkpoint.base.GetIndex()
	if e.isLeader() {
		e.raft.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
			if progress.Match >= previous && e.isAlive(id) {
				cut = min(cut, progress.Match)
			}
		})
	}
	if first, _ := e.log.FirstIndex(); cut >= first { // MemoryStorage never fails here
		must(e.log.Compact(cut))
	}
}
