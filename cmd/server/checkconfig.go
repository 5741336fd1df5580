package main

import (
	"fmt"
	"io"

	"holdfast/internal/config"
	"holdfast/internal/daemon"
)

// checkConfig prints the effective configuration and every problem that would prevent startup. It
// returns the exit code.
func checkConfig(s *config.Settings, stdout, stderr io.Writer) int {
	s.Print(stdout)
	if err := daemon.CheckDataDir(s); err != nil {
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
