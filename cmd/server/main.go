// Command holdfastd is the Holdfast daemon: one node, configured by flags, environment
// variables or a file (docs/configuration.md) and stopped by a signal.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"holdfast/cmd/server/internal/config"
	"holdfast/cmd/server/internal/logging"

	systemd "github.com/coreos/go-systemd/v22/daemon"
)

// version is set by the linker (see the Makefile).
var version = "v0.2.0-dev"

// Exit codes. A supervisor need not restart after exitUsage: nothing would change.
const (
	exitOK     = 0
	exitFailed = 1 // could not start, or did not stop in order
	exitUsage  = 2 // a mistake in the configuration or on the command line
)

func main() {
	abortOnCrash()
	adoptMemoryLimit()
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run is the whole program: it returns the exit code. The end of ctx stops it like a first signal.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	command, sources, err := parseArgs(args)
	if err != nil {
		fmt.Fprintf(stderr, "holdfastd: %v; see holdfastd --help\n", err)
		return exitUsage
	}
	switch command {
	case "help":
		fmt.Fprint(stdout, help())
		return exitOK
	case "init":
		return initConfig(sources.File(), stdout, stderr)
	case "check-env":
		return checkEnv(sources.File(), stderr)
	case "version":
		fmt.Fprintln(stdout, versionLine())
		return exitOK
	}

	sources.Memory = memoryLimit
	s := config.Load(sources)
	switch command {
	case "check-config":
		return checkConfig(s, stdout, stderr)
	case "healthcheck":
		return healthcheck(ctx, s, stdout, stderr)
	}
	if len(s.Problems) > 0 {
		s.PrintProblems(stderr)
		return exitUsage
	}
	return serve(ctx, s, stderr)
}

// serve runs a node until it is told to stop.
func serve(ctx context.Context, s *config.Settings, stderr io.Writer) int {
	useTwoThreads()
	// Before anything opens: a signal that comes during the start must find us listening.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(signals)

	logs := logging.New(stderr, string(s.LogFormat), string(s.Node))
	logs.SetLevel(string(s.LogLevel))
	log := logs.Component("server")

	logWarnings(log, s)
	d, err := build(s, logs)
	if err != nil {
		log.Error("cannot start", "err", err)
		return exitFailed
	}
	d.start()
	notify(systemd.SdNotifyReady)
	failure := d.wait(ctx, signals)
	notify(systemd.SdNotifyStopping)
	if err := d.stop(signals); err != nil {
		log.Error("graceful shutdown failed", "err", err)
		return exitFailed
	}
	if failure != nil {
		return exitFailed
	}
	log.Info("stopped")
	return exitOK
}

// notify tells a service manager how far the start or the stop is, where one
// asked for it (NOTIFY_SOCKET; see sd_notify(3)). Nobody listens otherwise, and
// nothing depends on it: its error is of no use to anyone.
func notify(state string) { _, _ = systemd.SdNotify(false, state) }
