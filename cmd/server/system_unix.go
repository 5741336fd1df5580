//go:build unix

package main

import "syscall"

const systemHelp = `Signals:
  SIGTERM, SIGINT   Shut down gracefully; a second signal exits at once
  SIGHUP            Reload auth tokens, cluster secrets, certificates and the log level`

func disableCoreDumps() {
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // best effort: a sandbox may forbid this call
}
