package main

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"

	"holdfast/internal/config"
	"holdfast/internal/journal"
	"holdfast/internal/quorum/store"
	"holdfast/internal/tokenmark"
)

// checkConfig prints the effective configuration and every problem that would prevent startup. It
// returns the exit code.
func checkConfig(s *config.Settings, stdout, stderr io.Writer) int {
	s.Print(stdout)
	if err := checkDataDir(s); err != nil {
		s.Problems = append(s.Problems, "HOLDFAST_DATA_DIR: "+err.Error())
	}
	s.PrintProblems(stderr)
	if len(s.Problems) > 0 {
		return exitUsage
	}
	return exitOK
}

// checkEnv implements check-env, which validates the environment file before the systemd service
// starts. It runs as root, so it opens no other file.
func checkEnv(file string, stderr io.Writer) int {
	if file == "" {
		fmt.Fprintln(stderr, "holdfastd: check-env needs --config FILE")
		return exitUsage
	}
	if err := config.CheckSystemdFile(file); err != nil {
		fmt.Fprintln(stderr, "holdfastd:", err)
		return exitUsage
	}
	return exitOK
}

// checkDataDir returns an error if startup would fail on the data directory. It changes nothing and
// takes no lock, so it can run while a node uses the directory.
func checkDataDir(s *config.Settings) error {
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

func logWarnings(log *slog.Logger, s *config.Settings) {
	for _, warning := range s.Warnings {
		log.Warn("check the configuration", "event", "config", "detail", warning)
	}
}
