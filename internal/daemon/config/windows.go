package config

import "runtime"

const onWindows = runtime.GOOS == "windows"

// refuseStorage rejects the settings that need a data directory. Its locking and crash safety rely
// on Unix file semantics.
func (s *Settings) refuseStorage() {
	const reason = "is not supported on Windows, where holdfastd keeps its locks only in memory"
	const elsewhere = ", or use WSL or a container"
	if s.DataDir != "" {
		s.addProblem("HOLDFAST_DATA_DIR", "a data directory "+reason+": unset it"+elsewhere)
	}
	if s.Valid("HOLDFAST_JOURNAL") && s.Journal != "off" {
		s.addProblem("HOLDFAST_JOURNAL", "a journal "+reason+": pass --journal off to accept that a restart forgets them"+elsewhere)
	}
	if s.Raft() {
		s.addProblem("HOLDFAST_CLUSTER_MODE", "Raft mode "+reason+": unset it"+elsewhere)
	}
}
