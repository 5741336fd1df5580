// Package rollout plans holdfast apply: from a cluster's folder and what its machines report, it
// computes the steps that make the nodes match the folder. It is pure.
//
// A plan has no memory. The caller takes its first step, observes the machines again and asks for a
// new plan, so a run after an interruption is the same as the rest of the interrupted one.
package rollout

import (
	"maps"
	"slices"
)

// State is the input of a plan.
type State struct {
	Folder   Folder
	Machines map[string]Machine // by node name: the folder's nodes, and its Leavers
	View     *View              // nil unless the active node responds
	Split    bool               // the machines see different active nodes

	TakeOver     bool // apply the folder although it is behind the nodes
	RaiseVersion bool // let the cluster version rise
}

// Folder is what should be.
type Folder struct {
	Nodes     []Config // in the order of their peers list, which is the same in all
	Revisions []string // one for each run that has changed a node from this copy of the folder
	Formed    bool     // such a run has seen the cluster serve
}

// Peers returns the nodes' peers list.
func (f *Folder) Peers() Peers { return f.Nodes[0].Peers }

// Machine is what a node's machine reports.
type Machine struct {
	Unreachable string // why there is no report

	Config   Config
	Revision string // of the last run that changed the machine

	HasLog     bool // the node has had a Raft log
	HasJournal bool

	Running, Enabled          bool
	NeedsReload, NeedsRestart bool // the process is older than its files or its program
	// Expected is what a check must find, if the node has been changed and has not passed one since.
	Expected string

	// The highest cluster version that a program supports.
	Installed int // 0 if there is no program
	Packaged  int // 0 unless a package was given, and its program is not the installed one
}

// isBlank reports whether the machine has no locks.
func (m *Machine) isBlank() bool { return !m.Running && !m.HasLog && !m.HasJournal }

// View is the part of holdfast status -o json that a plan needs.
type View struct {
	Active string
	Nodes  []NodeView
	Raft   struct{ Members []Member }

	RoundTrip float64 `json:"round_trip"` // seconds, between the most distant nodes

	Version struct {
		InForce int `json:"in_force"`
	} `json:"cluster_version"`
}

// NodeView is a node in a View.
type NodeView struct {
	Name, Role             string
	Alive, Answers, Synced bool
}

// Member is a voter or a learner. A node that replaces its former self is in the list twice.
type Member struct {
	Name         string
	Voter, Alive bool
}

func (v *View) node(name string) NodeView {
	if v != nil {
		if i := slices.IndexFunc(v.Nodes, func(n NodeView) bool { return n.Name == name }); i >= 0 {
			return v.Nodes[i]
		}
	}
	return NodeView{}
}

// IsRaft reports whether the folder is in Raft mode.
func (s *State) IsRaft() bool { return s.Folder.Nodes[0].Mode() == "raft" }

// isMember reports whether the serving cluster counts the named node as one of its own.
func (s *State) isMember(name string) bool {
	if s.View == nil || !s.IsRaft() {
		return s.View.node(name).Name != ""
	}
	return slices.ContainsFunc(s.View.Raft.Members, func(m Member) bool { return m.Name == name })
}

// isReady reports whether the named node is in sync, and in Raft mode votes.
func (s *State) isReady(name string) bool {
	n := s.View.node(name)
	if !n.Answers || !n.Synced || (n.Role != "active" && n.Role != "standby") {
		return false
	}
	return !s.IsRaft() || slices.Contains(s.View.Raft.Members, Member{Name: name, Voter: true, Alive: true})
}

// hasFormed reports whether the cluster may have granted a lock.
func (s *State) hasFormed() bool {
	mayHaveGranted := func(m Machine) bool { return m.HasLog || m.HasJournal || (m.Running && !s.IsRaft()) }
	return s.Folder.Formed || s.View != nil || slices.ContainsFunc(s.ownMachines(), mayHaveGranted)
}

// ownMachines returns the machines that the folder owns.
func (s *State) ownMachines() (machines []Machine) {
	for _, name := range slices.Sorted(maps.Keys(s.Machines)) {
		if s.Folder.Owns(s.Machines[name]) {
			machines = append(machines, s.Machines[name])
		}
	}
	return machines
}

// Owns reports whether the machine has been set up from this folder, or from a copy of it.
func (f *Folder) Owns(m Machine) bool {
	return slices.Contains(f.Revisions, m.Revision) ||
		slices.ContainsFunc(m.Config.Secrets(), func(secret string) bool { return slices.Contains(f.Nodes[0].Secrets(), secret) })
}

// Leavers returns the nodes that the folder's machines still list, but the folder does not.
func (s *State) Leavers() (leavers Peers) {
	for _, node := range s.Folder.Peers() {
		if m := s.Machines[node.Name]; s.Folder.Owns(m) {
			for _, p := range m.Config.Peers {
				if !s.Folder.Peers().Has(p.Name) && !leavers.Has(p.Name) {
					leavers = append(leavers, p)
				}
			}
		}
	}
	return leavers
}

// WithOutdatedTokens returns the running nodes whose auth tokens may be older than the folder's.
func (s *State) WithOutdatedTokens() (names []string) {
	for _, want := range s.Folder.Nodes {
		m := s.Machines[want.Name()]
		outdated := m.NeedsReload || slices.Contains(changedFiles(m.Config, want), TokensFile)
		if m.Running && s.Folder.Owns(m) && len(s.UnknownRevisions()) == 0 && outdated {
			names = append(names, want.Name())
		}
	}
	return names
}

// UnknownRevisions returns the revisions that other copies of the folder have left on its machines.
func (s *State) UnknownRevisions() (revisions []string) {
	for _, m := range s.ownMachines() {
		if m.Revision != "" && !slices.Contains(s.Folder.Revisions, m.Revision) {
			revisions = append(revisions, m.Revision)
		}
	}
	slices.Sort(revisions)
	return slices.Compact(revisions)
}
