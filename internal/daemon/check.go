package daemon

import (
	"cmp"
	"log/slog"

	"holdfast/internal/config"
	"holdfast/internal/journal"
	"holdfast/internal/quorum/store"
	"holdfast/internal/tokenmark"
)

// CheckDataDir returns an error if startup would fail on the data directory. It changes nothing and
// takes no lock, so it can run while a node uses the directory.
func CheckDataDir(s *config.Settings) error {
	if s.DataDir == "" {
		return nil
	}
	raftErr := refuseRaftLog(string(s.DataDir))
	if s.Raft() {
		raftErr = cmp.Or(refuseIncompleteLog(string(s.DataDir)), store.Check(string(s.DataDir), string(s.Node)))
	}
	if err := cmp.Or(tokenmark.Check(string(s.DataDir)), raftErr); err != nil || s.Journal == "off" && !s.Raft() {
		return err
	}
	_, err := journal.Open(journal.Config{Dir: string(s.DataDir), Log: slog.New(slog.DiscardHandler)})
	return err
}
