package main

import (
	"fmt"
	"io"
	"strings"

	"holdfast/internal/config"
	"holdfast/internal/daemon"
	"holdfast/internal/logging"
)

// checkConfig prints the effective configuration, and every warning and problem that a start would
// report. It returns the exit code.
func checkConfig(s *config.Settings, stdout, stderr io.Writer) int {
	s.Print(stdout)
	var logged strings.Builder
	logs := logging.New(&logged, "text", string(s.Node))
	logs.SetLevel("warn")
	if err := daemon.Check(s, logs); err != nil {
		s.Problems = append(s.Problems, err.Error())
	}
	for line := range strings.Lines(logged.String()) {
		_, message, _ := strings.Cut(line, " msg=")
		s.Warnings = append(s.Warnings, "a start would log "+strings.TrimSpace(message))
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
