package main

const systemExamples = `  One node, with its dashboard at http://127.0.0.1:7621/:

    holdfastd --journal off

  For a cluster, use Linux or WSL, and see docs/running/cluster.md.`

const systemHelp = `On Windows, holdfastd is for development and tests. It keeps its locks in memory, so it needs
--journal off and refuses a data directory. Ctrl-C shuts it down gracefully, and a second one at once.
There is no SIGHUP: restart it to change a setting. Changed auth token files apply by themselves.`

// disableCoreDumps does nothing: Windows writes none by default.
func disableCoreDumps() {}
