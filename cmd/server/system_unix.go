//go:build unix

package main

import "syscall"

// A node handles SIGINT even in the background of a subshell, so Ctrl-C reaches all three.
const systemExamples = `  One node, with its dashboard at http://127.0.0.1:7621/. It keeps its locks in ~/.local/state/holdfast.

    holdfastd

  A Raft cluster on this machine, with a dashboard at http://127.0.0.1:7711/. Ctrl-C stops it.
  For three machines with TLS and auth tokens, see docs/running/production.md.

    holdfastd init --config cluster.env
    (for n in 1 2 3; do
      holdfastd --config cluster.env --cluster-mode raft --node n$n --data-dir holdfast-n$n \
        --native-addr 127.0.0.1:77${n}0 --http-addr 127.0.0.1:77${n}1 \
        --peers n1=127.0.0.1:7711,n2=127.0.0.1:7721,n3=127.0.0.1:7731 &
    done; wait)`

const systemHelp = `Signals:
  SIGTERM, SIGINT   Shut down gracefully; a second signal exits at once
  SIGHUP            Reload auth tokens, cluster secrets, certificates and the log level`

func disableCoreDumps() {
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // best effort: a sandbox may forbid this call
}
