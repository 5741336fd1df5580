// Package membership judges a cluster's health, and whether it keeps serving without one of its nodes.
// The CLI and the dashboard share these rules, and each supplies the facts that it can observe.
package membership

import "slices"

// Cluster is the observed state of a cluster.
type Cluster struct {
	Nodes   []Node // the peer list
	Raft    bool
	Members []Member // according to the Raft log

	Observer       string // the node whose view this is
	ReportedActive string // the active node according to Observer, even if it is not Active here
}

// Node is an entry of the peer list.
type Node struct {
	Name     string
	Alive    bool
	Running  bool // it responds or some node reaches it, even if it is not Alive for the active node
	Stopped  bool // it is not Alive, and had announced a graceful shutdown
	Active   bool
	InSync   bool
	SlowDisk bool
	Refused  bool     // it and another node refuse each other
	Problem  string   // any other reason not to rely on it; follows its name in a sentence
	Trouble  string   // its own report; completes "it is active, but" or "it does not serve while"
	CutOff   []string // the nodes that it cannot reach, if known
}

// Member is a Raft member. A member belongs to one data directory, so it can be dead while a node
// of its name is alive, and a name appears twice while that node replaces it.
type Member struct {
	Name  string
	Voter bool
	Alive bool
}

// Status is a node's part in the Raft quorum.
type Status string

const (
	Voter     Status = "voter"
	Learner   Status = "learner"
	NonMember Status = "none" // it has not joined yet, or was removed
)

// StatusOf returns the status of the named node, or "" in priority mode.
func (c *Cluster) StatusOf(name string) Status {
	if !c.Raft {
		return ""
	}
	alive := c.node(name).Alive
	i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Name == name && (m.Alive || !alive) })
	switch {
	case i < 0:
		return NonMember
	case c.Members[i].Voter:
		return Voter
	}
	return Learner
}

// Unlisted returns the names of the members that are missing from the peer list.
func (c *Cluster) Unlisted() (names []string) {
	for _, m := range c.Members {
		if m.Name != "" && c.node(m.Name).Name == "" && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// node returns the named node, or the zero Node.
func (c *Cluster) node(name string) Node {
	if i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return c.Nodes[i]
	}
	return Node{}
}
