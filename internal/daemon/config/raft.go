package config

import "holdfast/internal/quorum"

// Raft reports whether the cluster runs in Raft mode.
func (c *Config) Raft() bool { return c.ClusterMode == "raft" }

// checkRaft reports missing settings that Raft mode requires, and settings that it would ignore.
func (s *Settings) checkRaft() {
	if !s.Raft() {
		return
	}
	if s.Valid("HOLDFAST_PEERS") && len(s.Peers) < quorum.MinVoters {
		s.addProblem("HOLDFAST_PEERS", "lists %d nodes; HOLDFAST_CLUSTER_MODE=raft needs at least %d", len(s.Peers), quorum.MinVoters)
	}
	if s.Valid("HOLDFAST_DATA_DIR") && s.DataDir == "" {
		s.addProblem("HOLDFAST_DATA_DIR", "is required with HOLDFAST_CLUSTER_MODE=raft: give each node a persistent directory of its own")
	}
	const priorityOnly = "applies to priority mode only: unset it, because in Raft mode every response waits for fsync on a majority"
	if s.IsSet("HOLDFAST_REPLICATION") {
		s.addProblem("HOLDFAST_REPLICATION", priorityOnly)
	}
	if s.IsSet("HOLDFAST_JOURNAL") {
		s.addProblem("HOLDFAST_JOURNAL", priorityOnly)
	}
}
